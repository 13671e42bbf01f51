"""Discovery over HTTP: `/api`, `/apis` and the paths below them, in the format that the Accept header
prefers.

The documents come from `kube.api.discovery`. Source of the semantics: KEP-3352, and
k8s.io/apiserver/pkg/endpoints/discovery for ETags and content types.
"""

from collections.abc import Callable
from typing import Any, Final

from msgspec import UNSET, Raw
from msgspec.structs import replace

from kube.api.discovery import AGGREGATED_GROUP, DiscoveryDocuments
from kube.apimachinery.errors import not_acceptable
from kube.apimachinery.serializer import encode
from kube.apiserver.endpoints import negotiation
from kube.apiserver.endpoints.encoding import encode_document
from kube.apiserver.endpoints.requestinfo import not_found_error
from kube.apiserver.http.messages import HttpRequest, HttpResponse

_DISCOVERY_LIST_KIND: Final = "APIGroupDiscoveryList"


def negotiate_aggregated_version(accept: str, served: tuple[str, ...]) -> str:
    """Returns the aggregated discovery version that the client prefers, or "" for legacy discovery.

    Raises ApiError 406 if the client accepts neither format.
    """
    for clause in negotiation.parse_accept(accept):
        asked = dict(clause.parameters)
        if "as" in asked:
            version = asked.get("v", "")
            wanted = (asked["as"], asked.get("g")) == (_DISCOVERY_LIST_KIND, AGGREGATED_GROUP)
            if wanted and version in served and clause.matches(negotiation.MEDIA_TYPES[0]):
                return version
        elif any(clause.matches(media_type) for media_type in negotiation.MEDIA_TYPES):
            return ""
    if accept:
        raise not_acceptable(negotiation.MEDIA_TYPES)
    return ""


class DiscoveryHandler:
    def __init__(self, discovery: DiscoveryDocuments, address: Callable[[], str]) -> None:
        """`address` returns the server's `host:port`, which is unknown before it listens."""
        self._discovery = discovery
        self._address = address

    def serve(self, request: HttpRequest) -> HttpResponse | None:
        """Returns the discovery response, or None if the path is not a discovery path.

        Raises ApiError 404 for an unknown path in a built-in group, or 406 for an unsupported Accept header.
        """
        match parts := request.path.strip("/").split("/"):
            case ["api" | "apis" as root]:
                version = negotiate_aggregated_version(
                    request.header("Accept"), self._discovery.aggregated_versions
                )
                if version:
                    return self._serve_aggregated(request, root == "api", version)
                document: Any = (
                    self._discovery.api_versions(self._address())
                    if root == "api"
                    else self._discovery.group_list()
                )
            case ["api", version]:
                document = self._discovery.resource_list("", version)
            case ["apis", group]:
                document = self._discovery.group(group)
            case ["apis", group, version]:
                document = self._discovery.resource_list(group, version)
            case _:
                return None
        if document is None:
            if parts[0] == "api" or self._discovery.has_builtin_group(parts[1]):
                raise not_found_error()
            return None
        form = negotiation.apply_pretty_option(
            negotiation.negotiate(request.header("Accept"), transforms=False),
            request.query,
            request.header("User-Agent"),
        )
        if parts[0] == "api" and form.media != "protobuf":
            # Upstream's documents of the core group have no apiVersion.
            document = replace(document, api_version=UNSET)
        return HttpResponse(
            200, encode_document(encode(document), form), form.content_type, document=document
        )

    def _serve_aggregated(self, request: HttpRequest, core: bool, version: str) -> HttpResponse:
        found = self._discovery.aggregated_document(core=core, version=version)
        headers = (("ETag", found.etag), ("Vary", "Accept"), ("Cache-Control", "public"))
        if request.header("If-None-Match") == found.etag:
            return HttpResponse(304, content_type="", headers=headers)
        content_type = f"application/json;g={AGGREGATED_GROUP};v={version};as={_DISCOVERY_LIST_KIND}"
        return HttpResponse(200, found.body, content_type, headers, document=Raw(found.body))

    def served_paths(self) -> list[str]:
        core = self._discovery.api_versions(self._address()).versions
        found = ["/api", "/apis", *(f"/api/{version}" for version in core)]
        for group in self._discovery.group_list().groups:
            found.append(f"/apis/{group.name}")
            found += [f"/apis/{version.group_version}" for version in group.versions]
        return found
