"""Validators for names, labels, port names and similar values, with upstream's messages.

Each validator returns a tuple of error messages, which is empty if the value is valid. Sources:
k8s.io/apimachinery/pkg/util/validation, pkg/api/validate/content and pkg/api/validation.
"""

import re
from collections.abc import Callable
from typing import Final

from kube.base.cache import memoize
from kube.base.chance import SeededRandom

Complaints = tuple[str, ...]
NameCheck = Callable[[str, bool], Complaints]
"""Checks an object's name or, if the second argument is true, the prefix of a generated name."""

DNS1123_LABEL_MAX: Final = 63
DNS1123_SUBDOMAIN_MAX: Final = 253
DNS1035_LABEL_MAX: Final = 63
LABEL_VALUE_MAX: Final = 63
PORT_NAME_MAX: Final = 15

_LABEL: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN: Final = rf"{_LABEL}(\.{_LABEL})*"
_UNDERSCORE_LABEL: Final = "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_UNDERSCORE_SUBDOMAIN: Final = rf"{_UNDERSCORE_LABEL}(\.{_UNDERSCORE_LABEL})*"
_DNS1035: Final = "[a-z]([-a-z0-9]*[a-z0-9])?"
_NAME_PART: Final = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_VALUE: Final = f"({_NAME_PART})?"
_CONFIG_KEY: Final = "[-._a-zA-Z0-9]+"
_PERCENT: Final = "[0-9]+%"
_HEADER: Final = "[-A-Za-z0-9]+"
_HTTP_PATH: Final = r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+"

_LABEL_RE: Final = re.compile(_LABEL)
SUBDOMAIN_RE: Final = re.compile(_SUBDOMAIN)
"""Matches a DNS subdomain of any length. Use it where no error message is needed."""
_UNDERSCORE_SUBDOMAIN_RE: Final = re.compile(_UNDERSCORE_SUBDOMAIN)
_WILDCARD_RE: Final = re.compile(r"\*\." + _SUBDOMAIN)
_DNS1035_RE: Final = re.compile(_DNS1035)
_NAME_PART_RE: Final = re.compile(_NAME_PART)
_VALUE_RE: Final = re.compile(_VALUE)
_VALID_KEY_RE: Final = re.compile(rf"(?:(?=[^/]{{1,253}}/){_SUBDOMAIN}/)?(?=[^/]{{1,63}}\Z){_NAME_PART}")
_STRICT_ENV_NAME: Final = "[-._a-zA-Z][-._a-zA-Z0-9]*"
_RELAXED_ENV_NAME_RE: Final = re.compile(r"[ -<>-~]+")
_CONFIG_KEY_RE: Final = re.compile(_CONFIG_KEY)
_PERCENT_RE: Final = re.compile(_PERCENT)
_HEADER_RE: Final = re.compile(_HEADER)
_HTTP_PATH_RE: Final = re.compile(_HTTP_PATH)
_PORT_NAME_RE: Final = re.compile("[-a-z0-9]+")
_LETTER_RE: Final = re.compile("[a-z]")

MUST_BE_NON_EMPTY: Final = "must be non-empty"


_memoized: Final = memoize(1024)


def regex_error(message: str, pattern: str, *examples: str) -> str:
    """Returns upstream's error message for a value that does not match a pattern."""
    if not examples:
        return f"{message} (regex used for validation is '{pattern}')"
    listed = " or ".join(f"'{example}', " for example in examples)
    return f"{message} (e.g. {listed}regex used for validation is '{pattern}')"


def max_length_error(length: int) -> str:
    return f"must be no more than {length} characters"


def _max_bytes_error(length: int) -> str:
    return f"must be no more than {length} bytes"


def range_error(low: int, high: int) -> str:
    return f"must be between {low} and {high}, inclusive"


_LABEL_COMPLAINT: Final = regex_error(
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with"
    " an alphanumeric character",
    _LABEL,
    "my-name",
    "123-abc",
)
_SUBDOMAIN_COMPLAINT: Final = regex_error(
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and"
    " end with an alphanumeric character",
    _SUBDOMAIN,
    "example.com",
)
_UNDERSCORE_SUBDOMAIN_COMPLAINT: Final = regex_error(
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', and must start"
    " and end with an alphanumeric character",
    _UNDERSCORE_SUBDOMAIN,
    "example.com",
)
_WILDCARD_COMPLAINT: Final = regex_error(
    "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must consist of lower"
    " case alphanumeric characters, '-' or '.' and end with an alphanumeric character",
    r"\*\." + _SUBDOMAIN,
    "*.example.com",
)
_DNS1035_COMPLAINT: Final = regex_error(
    "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and"
    " end with an alphanumeric character",
    _DNS1035,
    "my-name",
    "abc-123",
)
_KEY_COMPLAINT: Final = regex_error(
    "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
    _NAME_PART,
    "MyName",
    "my.name",
    "123-abc",
)
_VALUE_COMPLAINT: Final = regex_error(
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and"
    " end with an alphanumeric character",
    _VALUE,
    "MyValue",
    "my_value",
    "12345",
)
_CONFIG_KEY_COMPLAINT: Final = regex_error(
    "a valid config key must consist of alphanumeric characters, '-', '_' or '.'",
    _CONFIG_KEY,
    "key.name",
    "KEY_NAME",
    "key-name",
)
_PERCENT_COMPLAINT: Final = regex_error(
    "a valid percent string must be a numeric string followed by an ending '%'", _PERCENT, "1%", "93%"
)
_HEADER_COMPLAINT: Final = regex_error(
    "a valid HTTP header must consist of alphanumeric characters or '-'", _HEADER, "X-Header-Name"
)


def exceeds_utf8_byte_limit(value: str, limit: int) -> bool:
    """Returns whether the value has more than `limit` bytes in UTF-8, since Go measures strings in bytes."""
    if len(value) > limit:
        return True
    return not value.isascii() and len(value.encode(errors="surrogatepass")) > limit


def _check_pattern_and_length(value: str, pattern: re.Pattern[str], complaint: str, limit: int) -> Complaints:
    too_long = exceeds_utf8_byte_limit(value, limit)
    if pattern.fullmatch(value):
        return (max_length_error(limit),) if too_long else ()
    return (max_length_error(limit), complaint) if too_long else (complaint,)


@_memoized
def check_dns1123_label(value: str) -> Complaints:
    """Validates an RFC 1123 DNS label: at most 63 characters from `a-z0-9-`."""
    complaint = (
        "must not contain dots" if "." in value and SUBDOMAIN_RE.fullmatch(value) else _LABEL_COMPLAINT
    )
    return _check_pattern_and_length(value, _LABEL_RE, complaint, DNS1123_LABEL_MAX)


def _check_dns1123_subdomain(value: str) -> Complaints:
    """Validates a subdomain without caching the result. It is used for object names, most of which are
    validated only once.
    """
    return _check_pattern_and_length(value, SUBDOMAIN_RE, _SUBDOMAIN_COMPLAINT, DNS1123_SUBDOMAIN_MAX)


@_memoized
def check_dns1123_subdomain(value: str) -> Complaints:
    """Validates an RFC 1123 subdomain: dot-separated labels, at most 253 characters."""
    return _check_dns1123_subdomain(value)


def check_subdomain_with_underscore(value: str) -> Complaints:
    return _check_pattern_and_length(
        value, _UNDERSCORE_SUBDOMAIN_RE, _UNDERSCORE_SUBDOMAIN_COMPLAINT, DNS1123_SUBDOMAIN_MAX
    )


def check_wildcard_subdomain(value: str) -> Complaints:
    """Validates `*.` followed by a subdomain (RFC 1034 section 4.3.3)."""
    return _check_pattern_and_length(value, _WILDCARD_RE, _WILDCARD_COMPLAINT, DNS1123_SUBDOMAIN_MAX)


def check_dns1035_label(value: str) -> Complaints:
    """Validates an RFC 1035 DNS label, which must start with a letter."""
    return _check_pattern_and_length(value, _DNS1035_RE, _DNS1035_COMPLAINT, DNS1035_LABEL_MAX)


@_memoized
def check_label_key(value: str) -> Complaints:
    """Validates a qualified name: an optional `subdomain/` prefix, then at most 63 characters from `A-Za-z0-9-_.`."""
    if _VALID_KEY_RE.fullmatch(value):
        return ()
    prefix, slash, name = value.partition("/")
    if not slash:
        prefix, name = "", value
    elif "/" in name:
        example = "(e.g. 'example.com/MyName')"
        return (
            f"a valid label key {_KEY_COMPLAINT} with an optional DNS subdomain prefix and '/' {example}",
        )
    complaints: list[str] = []
    if slash and not prefix:
        complaints.append(f"prefix part {MUST_BE_NON_EMPTY}")
    elif slash:
        if exceeds_utf8_byte_limit(prefix, DNS1123_SUBDOMAIN_MAX):
            complaints.append(f"prefix part {_max_bytes_error(DNS1123_SUBDOMAIN_MAX)}")
        if not SUBDOMAIN_RE.fullmatch(prefix):
            complaints.append(f"prefix part {_SUBDOMAIN_COMPLAINT}")
    if not name:
        complaints.append(f"name part {MUST_BE_NON_EMPTY}")
    elif exceeds_utf8_byte_limit(name, LABEL_VALUE_MAX):
        complaints.append(f"name part {_max_bytes_error(LABEL_VALUE_MAX)}")
    if not _NAME_PART_RE.fullmatch(name):
        complaints.append(f"name part {_KEY_COMPLAINT}")
    return tuple(complaints)


@_memoized
def check_label_value(value: str) -> Complaints:
    """Validates a label value: empty, or at most 63 characters from `A-Za-z0-9-_.`."""
    too_long = (_max_bytes_error(LABEL_VALUE_MAX),) if exceeds_utf8_byte_limit(value, LABEL_VALUE_MAX) else ()
    return too_long if _VALUE_RE.fullmatch(value) else (*too_long, _VALUE_COMPLAINT)


def _check_no_leading_dot_segment(value: str) -> Complaints:
    if value in (".", ".."):
        return (f"must not be '{value}'",)
    return ("must not start with '..'",) if value.startswith("..") else ()


def check_strict_env_var_name(value: str) -> Complaints:
    """Validates an environment variable name by the rules from before KEP-4369."""
    if re.fullmatch(_STRICT_ENV_NAME, value):
        return _check_no_leading_dot_segment(value)
    message = (
        "a valid environment variable name must consist of alphabetic characters, digits, '_', '-', or '.', "
        "and must not start with a digit"
    )
    complaint = regex_error(message, _STRICT_ENV_NAME, "my.env-name", "MY_ENV.NAME", "MyEnvName1")
    return (complaint, *_check_no_leading_dot_segment(value))


@_memoized
def check_env_var_name(value: str) -> Complaints:
    """Validates an environment variable name: printable ASCII except `=`."""
    if not value:
        return (f"environment variable name {MUST_BE_NON_EMPTY}",)
    if _RELAXED_ENV_NAME_RE.fullmatch(value):
        return ()
    return (
        "a valid environment variable name must consist only of printable ASCII characters other than '='",
    )


@_memoized
def check_config_map_key(value: str) -> Complaints:
    """Validates a ConfigMap or Secret key."""
    return (
        *_check_pattern_and_length(value, _CONFIG_KEY_RE, _CONFIG_KEY_COMPLAINT, DNS1123_SUBDOMAIN_MAX),
        *_check_no_leading_dot_segment(value),
    )


def check_in_range(value: int, low: int, high: int) -> Complaints:
    return () if low <= value <= high else (range_error(low, high),)


def check_port_number(value: int) -> Complaints:
    return check_in_range(value, 1, 65535)


def check_user_id(value: int) -> Complaints:
    """Validates a user ID. The API limits IDs to the int32 range, although Linux allows uint32."""
    return check_in_range(value, 0, 2**31 - 1)


check_group_id = check_user_id


@_memoized
def check_port_name(value: str) -> Complaints:
    """Validates an IANA service name (RFC 6335): at most 15 characters from `a-z0-9-`, including a letter."""
    complaints: list[str] = []
    if exceeds_utf8_byte_limit(value, PORT_NAME_MAX):
        complaints.append(max_length_error(PORT_NAME_MAX))
    if not _PORT_NAME_RE.fullmatch(value):
        complaints.append("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)")
    if not _LETTER_RE.search(value):
        complaints.append("must contain at least one letter (a-z)")
    if "--" in value:
        complaints.append("must not contain consecutive hyphens")
    if value.startswith("-") or value.endswith("-"):
        complaints.append("must not begin or end with a hyphen")
    return tuple(complaints)


def check_percent(value: str) -> Complaints:
    return () if _PERCENT_RE.fullmatch(value) else (_PERCENT_COMPLAINT,)


def check_http_header_name(value: str) -> Complaints:
    return () if _HEADER_RE.fullmatch(value) else (_HEADER_COMPLAINT,)


def check_http_path(value: str) -> Complaints:
    return () if _HTTP_PATH_RE.fullmatch(value) else (regex_error("Invalid path", _HTTP_PATH),)


# Validators for object names. `prefix` is true for metadata.generateName, which may end with a dash.


def _mask_trailing_dash(name: str) -> str:
    return f"{name[:-2]}a" if len(name) > 1 and name.endswith("-") else name


def name_is_dns_subdomain(name: str, prefix: bool = False) -> Complaints:
    return _check_dns1123_subdomain(_mask_trailing_dash(name) if prefix else name)


def check_subdomain_unless_prefix(name: str, prefix: bool = False) -> Complaints:
    """Validates a name as a DNS subdomain. If ``prefix`` is true, the name is a generateName prefix and is
    not checked.
    """
    return () if prefix else _check_dns1123_subdomain(name)


def name_is_dns_label(name: str, prefix: bool = False) -> Complaints:
    return check_dns1123_label(_mask_trailing_dash(name) if prefix else name)


def name_is_dns1035_label(name: str, prefix: bool = False) -> Complaints:
    return check_dns1035_label(_mask_trailing_dash(name) if prefix else name)


def check_path_segment_name(name: str, prefix: bool = False) -> Complaints:
    """Validates a name that only has to be a valid URL path segment, such as the name of an RBAC object."""
    if not prefix and name in (".", ".."):
        return (f"may not be '{name}'",)
    if "/" not in name and "%" not in name:
        return ()
    return tuple(f"may not contain '{char}'" for char in "/%" if char in name)


GENERATED_SUFFIX_LENGTH: Final = 5
GENERATED_PREFIX_MAX: Final = 63 - GENERATED_SUFFIX_LENGTH


def generate_name(prefix: str, rng: SeededRandom) -> str:
    """Returns a name for metadata.generateName: up to 58 characters of the prefix plus five random characters."""
    return prefix[:GENERATED_PREFIX_MAX] + rng.suffix(GENERATED_SUFFIX_LENGTH)
