"""Parses and prints URLs like Go's `net/url`, with the same error messages.

Go works on bytes. Here, invalid UTF-8 bytes are represented as surrogates (surrogateescape).
"""

import re
from typing import Final, NamedTuple, NoReturn
from urllib.parse import unquote

from kube.apimachinery.gofmt import quote as quoted
from kube.apimachinery.netip import AddressError, parse_address

_UNRESERVED_CHARS: Final = r"a-zA-Z0-9_.~\-"
_PATH: Final = re.compile(f"[^{_UNRESERVED_CHARS}$&+,/:;=@]")
_FRAGMENT: Final = re.compile(f"[^{_UNRESERVED_CHARS}!$&()*+,/:;=?@]")
_USER: Final = re.compile(f"[^{_UNRESERVED_CHARS}$&+,;=]")
_HOST: Final = re.compile(rf"""[^{_UNRESERVED_CHARS}!"$&'()*+,:;<=>\[\]]""")
"""Matches the characters that must be escaped in a URL's host."""

_KEPT_AS_WRITTEN_RE: Final = re.compile(r"[!$&'()*+,;=:@\[\]%]")
"""Matches special characters that are left unescaped in a URL's path or fragment."""

_CONTROL: Final = re.compile("[\x00-\x1f\x7f]")
_SCHEME: Final = re.compile(r"([a-zA-Z][a-zA-Z0-9+.-]*)?:")
_USERINFO: Final = re.compile(f"[{_UNRESERVED_CHARS}:!$&'()*+,;=%@]*")
_PORT: Final = re.compile("(:[0-9]*)?")
_ESCAPE: Final = re.compile("%(?:[0-9a-fA-F]{2})?")
_MAX_PARAMETERS: Final = 10_000


class UrlError(ValueError):
    """Raised for an invalid URL. The message matches that of `net/url`."""


class Url(NamedTuple):
    """The parts of a URL. `path` and `fragment` are as they were written; `user` and `host` are unescaped."""

    scheme: str = ""
    opaque: str = ""
    """The part after the scheme in a URL such as `mailto:name@example.com`."""
    user: tuple[str, ...] | None = None
    """The user name, followed by the password if the URL has one."""
    host: str = ""
    """The host, including the port if the URL has one."""
    path: str = ""
    has_authority: bool = False
    query: str | None = None
    fragment: str = ""

    @property
    def hostname(self) -> str:
        host = _split_port(self.host)[0]
        return host[1:-1] if host.startswith("[") and host.endswith("]") else host

    @property
    def port(self) -> str:
        return _split_port(self.host)[1]

    @property
    def escaped_path(self) -> str:
        return self.path if self.path == "*" else _escape_if_needed(self.path, _PATH)

    def parameters(self) -> dict[str, list[str]]:
        """Returns the values of each parameter of the query. Malformed parameters are left out."""
        found: dict[str, list[str]] = {}
        pairs = (self.query or "").split("&")
        if len(pairs) > _MAX_PARAMETERS:
            return found
        for pair in pairs:
            if not pair or ";" in pair or _find_invalid_escape(pair):
                continue
            name, _, value = pair.replace("+", " ").partition("=")
            found.setdefault(_percent_decode(name), []).append(_percent_decode(value))
        return found

    def __str__(self) -> str:
        text = f"{self.scheme}:" if self.scheme else ""
        if self.opaque:
            text += self.opaque
        else:
            if self.host or self.user is not None or (self.has_authority and self.scheme and self.path):
                text += f"//{self._format_userinfo()}{_escape(self.host, _HOST)}"
            path = self.escaped_path
            if path and path[0] != "/" and self.host:
                path = f"/{path}"
            if not text and ":" in path.split("/", 1)[0]:
                path = f"./{path}"
            text += path
        query = "" if self.query is None else f"?{self.query}"
        fragment = f"#{_escape_if_needed(self.fragment, _FRAGMENT)}" if self.fragment else ""
        return text + query + fragment

    def _format_userinfo(self) -> str:
        return "" if self.user is None else ":".join(_escape(part, _USER) for part in self.user) + "@"


def parse_url(text: str) -> Url:
    """Parses like `url.Parse`, which allows relative references and fragments. Raises UrlError."""
    before, _, fragment = text.partition("#")
    parsed = _parse_url(before, in_request=False)
    if wrong := _find_invalid_escape(fragment):
        _raise_parse_error(text, f"invalid URL escape {quoted(wrong)}")
    return parsed._replace(fragment=fragment)


def parse_request_uri(text: str) -> Url:
    """Parses an absolute URL or path like `url.ParseRequestURI`, where `#` has no special meaning. Raises UrlError."""
    return _parse_url(text, in_request=True)


def _raise_parse_error(text: str, message: str) -> NoReturn:
    raise UrlError(f"parse {quoted(text)}: {message}")


def _parse_url(text: str, in_request: bool) -> Url:
    if _CONTROL.search(text):
        _raise_parse_error(text, "net/url: invalid control character in URL")
    if not text and in_request:
        _raise_parse_error(text, "empty url")
    if text == "*":
        return Url(path="*")
    scheme, rest = "", text
    if match := _SCHEME.match(text):
        if match[1] is None:
            _raise_parse_error(text, "missing protocol scheme")
        scheme, rest = match[1].lower(), text[match.end() :]
    rest, mark, written_query = rest.partition("?")
    query = written_query if mark else None
    if not rest.startswith("/"):
        if scheme:
            return Url(scheme, opaque=rest, query=query)
        if in_request:
            _raise_parse_error(text, "invalid URI for request")
        if ":" in rest.split("/", 1)[0]:
            _raise_parse_error(text, "first path segment in URL cannot contain colon")
    parsed = Url(scheme, query=query)
    if rest.startswith("//") and (scheme or not (in_request or rest.startswith("///"))):
        authority, slash, path = rest[2:].partition("/")
        rest = slash + path
        try:
            parsed = _parse_authority(parsed, authority)
        except UrlError as error:
            _raise_parse_error(text, str(error))
    if wrong := _find_invalid_escape(rest):
        _raise_parse_error(text, f"invalid URL escape {quoted(wrong)}")
    return parsed._replace(path=rest)


def _parse_authority(url: Url, authority: str) -> Url:
    userinfo, at, host = authority.rpartition("@")
    host = _parse_host(url.scheme, host)
    if not at:
        return url._replace(host=host, has_authority=True)
    if not _USERINFO.fullmatch(userinfo):
        raise UrlError("net/url: invalid userinfo")
    user = userinfo.split(":", 1)
    for part in user:
        if wrong := _find_invalid_escape(part):
            raise UrlError(f"invalid URL escape {quoted(wrong)}")
    return url._replace(user=tuple(map(_percent_decode, user)), host=host, has_authority=True)


def _parse_host(scheme: str, host: str) -> str:
    bracket = host.rfind("[")
    if bracket > 0:
        raise UrlError("invalid IP-literal")
    if bracket == 0:
        return _parse_ip_literal(host)
    colon = host.find(":")
    if colon != -1:
        _validate_port_text(host[colon if scheme in {"http", "https"} else host.rfind(":") :])
    return _unescape_host(host)


def _parse_ip_literal(host: str) -> str:
    end = host.rfind("]")
    if end < 0:
        raise UrlError("missing ']' in host")
    _validate_port_text(host[end + 1 :])
    address, percent, zone = host[1:end].partition("%25")
    name = _unescape_host(address) + _unescape_host(percent + zone, in_zone=True)
    try:
        parsed = parse_address(name)
    except AddressError as error:
        raise UrlError(f"invalid host: {error}") from None
    if parsed.version == 4:
        raise UrlError("invalid IP-literal")
    return f"[{name}]{host[end + 1 :]}"


def _validate_port_text(text: str) -> None:
    if not _PORT.fullmatch(text):
        raise UrlError(f"invalid port {quoted(text)} after host")


def _split_port(host: str) -> tuple[str, str]:
    name, colon, port = host.rpartition(":")
    return (name, port) if colon and _PORT.fullmatch(f":{port}") else (host, "")


def _unescape_host(text: str, in_zone: bool = False) -> str:
    """Decodes the percent escapes in a URL's host, or in an IPv6 zone if ``in_zone``. Raises UrlError."""
    for match in re.finditer(r"%.{0,2}|[\x00-\x7f]", text, re.DOTALL):
        found = match[0]
        if found[0] != "%":
            if _HOST.match(found):
                raise UrlError(f"invalid character {quoted(found)} in host name")
        elif not _ESCAPE.fullmatch(found) or len(found) < 3 or not _is_escape_allowed_in_host(found, in_zone):
            raise UrlError(f"invalid URL escape {quoted(_first_three_bytes(found))}")
    return _percent_decode(text)


def _is_escape_allowed_in_host(escape: str, in_zone: bool) -> bool:
    char = chr(int(escape[1:], 16))
    if escape == "%25":
        return True
    # Other than `%`, a host may escape only non-ASCII bytes. A zone may escape spaces and host characters.
    return char == " " or not _HOST.match(char) if in_zone else char >= "\x80"


def _find_invalid_escape(text: str) -> str:
    """Returns the first invalid escape sequence: a percent sign without two hexadecimal digits."""
    if "%" not in text:
        return ""
    wrong = next((match for match in _ESCAPE.finditer(text) if len(match[0]) == 1), None)
    return _first_three_bytes(text[wrong.start() :]) if wrong else ""


def _first_three_bytes(text: str) -> str:
    """Returns the first three UTF-8 bytes, even if that splits a character. Go's error messages quote an
    invalid escape this way.
    """
    return text[:3].encode("utf-8", "surrogateescape")[:3].decode("utf-8", "surrogateescape")


def _percent_decode(text: str) -> str:
    return unquote(text, errors="surrogateescape")


def _escape(text: str, forbidden: re.Pattern[str]) -> str:
    return forbidden.sub(_percent_encode, text)


def _percent_encode(match: re.Match[str]) -> str:
    return "".join(f"%{byte:02X}" for byte in match[0].encode("utf-8", "surrogateescape"))


def _escape_if_needed(text: str, forbidden: re.Pattern[str]) -> str:
    """Returns the string unchanged if it is validly escaped, and otherwise re-escapes it in the standard way."""
    if not forbidden.search(_KEPT_AS_WRITTEN_RE.sub("", text)):
        return text
    return _escape(_percent_decode(text), forbidden)
