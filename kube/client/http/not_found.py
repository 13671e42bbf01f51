"""Decides whether a 404 without a Status comes from the API server.

The API server reports a missing object with a Status, but an unknown API group or custom resource with the plain text
"404 page not found". So does a gateway that has lost its routes. Callers delete things after a 404, so only discovery
can tell them apart.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress

import msgspec

from kube.apimachinery.errors import SERVICE_UNAVAILABLE, ApiError

Get = Callable[[str], Awaitable[tuple[int, bytes]]]
"""Takes a path, and returns the response's status code and body."""


class _Version(msgspec.Struct, frozen=True, rename="camel"):
    group_version: str


class _Entry(msgspec.Struct, frozen=True):
    name: str
    versions: tuple[_Version, ...] = ()


class _Document(msgspec.Struct, frozen=True):
    """A Status, an APIGroupList or an APIResourceList."""

    kind: str = ""
    groups: tuple[_Entry, ...] | None = None
    resources: tuple[_Entry, ...] | None = None


def _decode_document(body: bytes) -> _Document:
    with suppress(msgspec.DecodeError):
        return msgspec.json.decode(body, type=_Document)
    return _Document()


async def is_answer_of_api_server(body: bytes, path: str, get: Get) -> bool:
    """``body`` is that of the 404 for ``path``. Raises ConnectionFailedError."""
    if _decode_document(body).kind == "Status":
        return True
    root, *parts = path.strip("/").split("/")
    if root == "api":
        return "proxy" in parts  # the response of a pod, a Service or a node is passed on as it is
    code, response = await get("/apis")
    found = _decode_document(response)
    if found.kind != "APIGroupList":
        return found.kind == "Status" and code == 403  # the server responds, but this user may not discover
    if root != "apis":
        return True
    version = "/".join(parts[:2])
    if not any(each.group_version == version for group in found.groups or () for each in group.versions):
        return bool(parts)
    if len(parts) == 2:
        return False
    resource = parts[4] if len(parts) > 4 and parts[2] == "namespaces" else parts[2]
    found = _decode_document((await get(f"/apis/{version}"))[1])
    return found.kind == "APIResourceList" and all(each.name != resource for each in found.resources or ())


def build_foreign_404_error(server: str, body: bytes) -> ApiError:
    text = " ".join(body[:200].decode(errors="replace").split())
    return ApiError(
        503,
        SERVICE_UNAVAILABLE,
        f"{server} responded with 404 ({text!r}), but not as an API server does. A gateway in front of it may be "
        "restarting; otherwise check the server's address in the kubeconfig",
    )
