"""Serves CBOR by transcoding it from and to JSON, so that no other code knows the format.

Source of the semantics: k8s.io/apimachinery/pkg/runtime/serializer/cbor. As there, strings are sent as byte
strings. The content of a ``[]byte`` field stays in base64, which is how Go's decoder reads a byte string
without a tag.
"""

import re
from base64 import b64encode, urlsafe_b64encode
from collections import defaultdict
from collections.abc import Callable, Iterator
from io import BytesIO
from math import isfinite
from typing import Any, Final

import cbor2
import msgspec

from kube.apimachinery.errors import bad_request
from kube.apimachinery.json.body_limits import MAX_VALUES, too_many_values_error
from kube.apimachinery.json.depth import MAX_DEPTH
from kube.apimachinery.json.text import parse_json
from kube.apiserver.endpoints.negotiation import JSON, parse_accept, parse_media_type
from kube.apiserver.http.messages import HandlerResponse, HttpRequest, HttpResponse, HttpStream
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload

CBOR: Final = "application/cbor"
_AS_JSON: Final = frozendict({CBOR: JSON, "application/apply-patch+cbor": "application/apply-patch+yaml"})
_IN_ACCEPT: Final = re.compile(r"application/cbor(?![\w+-])")
_SELF_DESCRIBED: Final = b"\xd9\xd9\xf7"
_INT64: Final = range(-(2**63), 2**63)


def negotiate(request: HttpRequest) -> None:
    """If the client prefers CBOR to JSON, makes the request ask for JSON and sets ``request.transcode``."""
    accept = request.header("Accept")
    first = next((each for each in parse_accept(accept) if each.matches(JSON) or each.matches(CBOR)), None)
    if first is not None and not first.matches(JSON):
        request.headers["Accept"] = _IN_ACCEPT.sub(JSON, accept)
        request.transcode = json_to_cbor


async def decode_body(request: HttpRequest) -> None:
    """Replaces a CBOR body with its JSON. Raises ApiError 400 or 413."""
    media_type = _AS_JSON.get(parse_media_type(request.header("Content-Type")))
    if media_type is not None and (data := await request.body()):
        request.replace_body(await offload(_cbor_to_json, data), media_type)


async def encode_response(response: HandlerResponse) -> None:
    """Converts a JSON response to CBOR. For a watch, this only sets the content type, because the watch
    converts each event itself.
    """
    if isinstance(response, HttpStream) and response.content_type == JSON:
        response.content_type = f"{CBOR}-seq"
    elif isinstance(response, HttpResponse) and response.content_type == JSON:
        pieces = [response.body] if isinstance(response.body, bytes) else []
        if isinstance(response.body, Iterator):
            for piece in response.body:
                pieces.append(piece if isinstance(piece, bytes) else await offload(piece))
                await checkpoint()
        response.body, response.content_type = await offload(json_to_cbor, b"".join(pieces)), CBOR


def json_to_cbor(document: bytes) -> bytes:
    charge_loop_work_budget(len(document))
    return _SELF_DESCRIBED + cbor2.dumps(_encode_strings_as_bytes(parse_json(document)), canonical=True)


def _encode_strings_as_bytes(value: Any) -> Any:
    if isinstance(value, dict):
        return dict(zip(map(str.encode, value), map(_encode_strings_as_bytes, value.values()), strict=True))
    if isinstance(value, list):
        return list(map(_encode_strings_as_bytes, value))
    return value.encode() if isinstance(value, str) else value


def _cbor_to_json(data: bytes) -> bytes:
    charge_loop_work_budget(2 * len(data))
    # By default, ignore a CBOR tag and keep the value that it wraps. Otherwise cbor2 would build arbitrary
    # objects and follow references.
    tags: dict[int, Callable[[Any, bool], Any]] = defaultdict(lambda: lambda content, _: content)
    tags |= dict.fromkeys((1, 2, 3), lambda *_: cbor2.undefined)  # epoch times and bignums are rejected
    tags[21] = lambda content, _: urlsafe_b64encode(content).rstrip(b"=")
    tags[22] = lambda content, _: b64encode(content)
    tags[23] = lambda content, _: content.hex()
    stream = BytesIO(data)
    decoder = cbor2.CBORDecoder(
        stream,
        semantic_decoders=tags,
        max_depth=MAX_DEPTH,
        allow_duplicate_keys=False,
        strict_hashable_types=True,
    )
    try:
        found = _JsonTreeBuilder().build(decoder.decode())
    except (cbor2.CBORError, ValueError) as error:
        raise bad_request(f"cbor: {error}") from None
    if rest := len(stream.read()):
        raise bad_request(f"cbor: {rest} bytes of extraneous data")
    return msgspec.json.encode(found)


class _JsonTreeBuilder:
    def __init__(self) -> None:
        # A rough limit: MAX_VALUES each for metadata, managedFields and the rest. The exact check comes
        # later.
        self._values_left = 3 * MAX_VALUES

    def build(self, value: Any) -> Any:
        """Raises ValueError for a value that Kubernetes objects cannot hold, or ApiError 413."""
        if isinstance(value, dict | list):
            self._values_left -= len(value)
            if self._values_left < 0:
                raise too_many_values_error()
        match value:
            case dict():
                return dict(zip(map(self.build, value), map(self.build, value.values()), strict=True))
            case list():
                return list(map(self.build, value))
            case bytes():
                return value.decode(errors="replace")
            case str() | bool() | None:
                return value
            case int() if value in _INT64:
                return value
            case float() if isfinite(value):
                return value
        raise ValueError("unsupported simple value, tag or number")
