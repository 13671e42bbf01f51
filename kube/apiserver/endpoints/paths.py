"""Serves the non-resource paths: discovery, OpenAPI, health, metrics, the version and the index."""

from collections.abc import Awaitable, Callable, Mapping
from functools import cache
from typing import Final, Protocol

import msgspec

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.apimachinery.errors import method_not_allowed, service_unavailable
from kube.apiserver.endpoints.discovery import DiscoveryHandler
from kube.apiserver.endpoints.health import HealthChecks, version_document
from kube.apiserver.endpoints.zpages import ZPages
from kube.apiserver.http.messages import HttpRequest, HttpResponse, Later, text_response

METRICS_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"


class DocumentHandler(Protocol):
    """A handler for a group of non-resource paths."""

    def serve(self, request: HttpRequest) -> HttpResponse | Later | None:
        """Returns the response, or None if the path belongs to another handler. Raises ApiError."""
        ...

    def served_paths(self) -> list[str]: ...


class LazyDocumentHandler:
    """Serves the paths below `prefix` with a handler that is created on first use."""

    def __init__(self, prefix: str, make: Callable[[], DocumentHandler]) -> None:
        self._prefix = prefix
        self._handler = cache(make)

    def serve(self, request: HttpRequest) -> HttpResponse | Later | None:
        return self._handler().serve(request) if request.path.startswith(self._prefix) else None

    def served_paths(self) -> list[str]:
        return self._handler().served_paths()


class StaticDocumentHandler:
    """Serves static JSON documents, keyed by path."""

    def __init__(self, texts: Mapping[str, bytes]) -> None:
        self._texts = texts

    def serve(self, request: HttpRequest) -> HttpResponse | None:
        found = self._texts.get(request.path)
        return None if found is None else _indented_json_response(found)

    def served_paths(self) -> list[str]:
        return list(self._texts)


class ControlPlaneReportHandler:
    """Serves the report behind the dashboard's tab. No default role but cluster-admin allows its path."""

    PATH: Final = "/debug/control-plane"

    def __init__(self, create_renderer: Callable[[], Callable[[], Awaitable[bytes]]]) -> None:
        self._get_renderer = cache(create_renderer)

    def serve(self, request: HttpRequest) -> Later | None:
        return self._respond if request.path == self.PATH else None

    async def _respond(self) -> HttpResponse:
        try:
            render = self._get_renderer()
        except OSError as error:  # its module is imported now, which needs a file descriptor
            raise service_unavailable(f"the report can't be loaded: {error.strerror}") from None
        return _indented_json_response(await render())

    def served_paths(self) -> list[str]:
        return [self.PATH]


class NonResourcePathHandler:
    """Serves non-resource requests. An unknown path gets a plain-text 404, as in upstream."""

    def __init__(
        self,
        discovery: DiscoveryHandler,
        health: HealthChecks,
        metrics: Callable[[], Awaitable[bytes]],
        *documents: DocumentHandler,
        zpages: ZPages | None = None,
        features: EnabledFeatureGates = LATEST,
    ) -> None:
        self._zpages = zpages
        self._documents: tuple[DocumentHandler, ...] = (discovery, *documents)
        self._health = health
        self._metrics = metrics
        self._version = version_document(features)

    async def serve(self, request: HttpRequest) -> HttpResponse:
        """Returns the response for a non-resource path. Raises ApiError 405 or 406."""
        if (health := await self._health.serve(request.path, request.query)) is not None:
            return health  # health checks accept any HTTP method
        if self._zpages is not None and request.path in self._zpages.paths:
            return self._zpages.serve(request, self._list_paths())  # z-pages accept any HTTP method
        response = self._route_request(request)
        if response is None:
            return not_found_response()
        if request.method not in ("GET", "HEAD"):
            raise method_not_allowed()
        return response if isinstance(response, HttpResponse) else await response()

    def _route_request(self, request: HttpRequest) -> HttpResponse | Later | None:
        path = request.path
        if path in ("/version", "/version/"):
            return _indented_json_response(self._version)
        if path == "/metrics":
            return self._serve_metrics
        if path == "/metrics/slis":
            return HttpResponse(200, self._health.render_metrics(), METRICS_TYPE)
        if path in ("", "/"):
            return _indented_json_response(msgspec.json.encode({"paths": self._list_paths()}))
        for documents in self._documents:
            response = documents.serve(request)
            if response is not None:
                return response
        return None

    async def _serve_metrics(self) -> HttpResponse:
        return HttpResponse(200, await self._metrics(), METRICS_TYPE)

    def _list_paths(self) -> list[str]:
        found = ["/metrics", "/metrics/slis", "/version", *self._health.served_paths()]
        if self._zpages is not None:
            found += self._zpages.paths
        for documents in self._documents:
            found += documents.served_paths()
        return sorted(found)


def _indented_json_response(document: bytes) -> HttpResponse:
    """Returns an indented JSON response. Kubernetes indents non-API documents for all clients."""
    return HttpResponse(200, msgspec.json.format(document, indent=2))


def not_found_response() -> HttpResponse:
    return text_response(404, "404 page not found\n")
