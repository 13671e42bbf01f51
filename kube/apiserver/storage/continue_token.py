"""Continue tokens for paginated lists. A token holds the next key and the revision of the list.

The format and errors match k8s.io/apiserver/pkg/storage/continue.go: unpadded URL-safe base64 of a JSON
object with ``v``, ``rv`` and ``start`` (the key relative to the resource's prefix). Revision -1 continues at
the latest state, which gives an inconsistent list.
"""

import posixpath
import re
from base64 import b64decode, urlsafe_b64encode
from typing import Final

import msgspec

from kube.apimachinery import serializer
from kube.apimachinery.errors import EXPIRED, ApiError, bad_request
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import ListMeta, Status
from kube.apimachinery.serializer import DecodeError

VERSION: Final = "meta.k8s.io/v1"
INCONSISTENT_LIST_REVISION: Final = -1

_INVALID_MESSAGE: Final = "invalid continue token: continue key is not valid"
_ILLEGAL_BASE64_CHARACTER: Final = re.compile(rb"[^\w\-\r\n]", re.ASCII)
_EXPIRED_MESSAGE: Final = "The provided continue parameter is too old to display a consistent list result."
_CONTINUE_EXPIRED_MESSAGE: Final = (
    f"{_EXPIRED_MESSAGE} You can start a new list without the continue parameter, or use the continue token in this response to "
    "retrieve the remainder of the results. Continuing with the provided token results in an inconsistent list - objects "
    "that were created, modified, or deleted between the time the first chunk was returned and now may show up in the list."
)


class continueToken(msgspec.Struct):  # noqa: N801  # upstream's name appears in error messages
    v: str = ""
    rv: int = 0
    start: str = ""


class ContinueExpiredError(ApiError):
    """A 410 error: the token's revision was compacted. ``continue_`` is a new token that continues at the
    latest state.
    """

    def __init__(self, continue_: str) -> None:
        super().__init__(410, EXPIRED, _CONTINUE_EXPIRED_MESSAGE)
        self.continue_ = continue_

    def to_status(self) -> Status:
        return msgspec.structs.replace(super().to_status(), metadata=ListMeta(continue_=self.continue_))


def encode(start: bytes, prefix: bytes, revision: int) -> str:
    """Returns the token for a list that continues at ``start``, a key under ``prefix``."""
    token = continueToken(VERSION, revision, start[len(prefix) :].decode(errors="replace"))
    return urlsafe_b64encode(msgspec.json.encode(token)).rstrip(b"=").decode()


def decode_continue_token(token: str, prefix: bytes) -> tuple[bytes, int]:
    """Returns the next key (under ``prefix``) and the revision from a token. Raises ApiError (400)."""
    data = _decode_base64(token.encode("utf-8", "surrogateescape"))
    try:
        found = serializer.decode(continueToken, data)
    except DecodeError as error:
        raise bad_request(f"{_INVALID_MESSAGE}: {error}") from None
    if found.v != VERSION:
        raise bad_request(f"{_INVALID_MESSAGE}: server does not recognize this encoded version {found.v}")
    if found.rv == 0:
        raise bad_request(
            f"{_INVALID_MESSAGE}: incorrect encoded start resourceVersion (version meta.k8s.io/v1)"
        )
    if not found.start:
        raise bad_request(f"{_INVALID_MESSAGE}: encoded start key empty (version meta.k8s.io/v1)")
    key = found.start if found.start.startswith("/") else f"/{found.start}"
    if key.startswith("//") or posixpath.normpath(key) != key:  # the key must not escape the prefix
        raise bad_request(f"{_INVALID_MESSAGE}: {found.start}")
    return prefix + key[1:].encode(), found.rv


def _decode_base64(raw: bytes) -> bytes:
    """Decodes as Go's RawURLEncoding does, which ignores line breaks. Raises ApiError (400)."""
    illegal = _ILLEGAL_BASE64_CHARACTER.search(raw)
    text = re.sub(rb"[\r\n]", b"", raw)
    if illegal is None and len(text) % 4 != 1:
        return b64decode(text + b"=" * (-len(text) % 4), b"-_")
    at = len(raw) - 1 if illegal is None else illegal.start()
    raise bad_request(f"{_INVALID_MESSAGE}: illegal base64 data at input byte {at}")


def parse_revision(text: str) -> int:
    """Parses the resourceVersion of a list request. Raises ApiError (400)."""
    try:
        return parse_watch_or_get_revision(text)
    except ApiError as error:
        raise bad_request(f"invalid resource version: {error.message}") from None


def parse_watch_or_get_revision(text: str) -> int:
    """Parses the resourceVersion of a watch or get request. Raises ApiError (500, like upstream)."""
    if not text:
        return 0
    if text.isascii() and text.isdecimal() and len(text) <= 20 and int(text) < 2**64:
        return int(text)
    digits = re.split("[^0-9]", text, maxsplit=1)[0].lstrip("0")[:21]
    why = "value out of range" if int(digits or 0) >= 2**64 else "invalid syntax"
    message = (
        f"resourceVersion: Invalid value: {quote(text)}: strconv.ParseUint: parsing {quote(text)}: {why}"
    )
    raise ApiError(500, "", message)
