"""Routes HTTP/1 and HTTP/2 requests to the health, version and metrics pages."""

from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import parse_qs

from kube.base.concurrency.tasks import TaskOwner
from kube.base.wire.pages import Reply, SimpleHttpResponse, error_page

Query = Mapping[str, list[str]]
MakePage = Callable[[Query], Awaitable[SimpleHttpResponse]]


class HttpEndpointRouter(NamedTuple):
    by_path: Mapping[str, MakePage]
    tasks: TaskOwner

    def has_route(self, target: str) -> bool:
        """Returns whether a page exists for ``target``, a path with an optional query string."""
        return target.partition("?")[0] in self.by_path

    async def render_response(self, target: str) -> SimpleHttpResponse:
        path, _, query = target.partition("?")
        return await self.by_path[path](parse_qs(query, keep_blank_values=True))

    def handle_request(self, method: str, target: str, reply: Reply) -> None:
        """Handles an HTTP/1 request from a ``SingleRequestHTTPProtocol``."""

        async def render_and_reply() -> None:
            reply(await self.render_response(target))

        if not self.has_route(target):
            reply(error_page(HTTPStatus.NOT_FOUND))
        elif method not in {"GET", "HEAD"}:
            reply(error_page(HTTPStatus.METHOD_NOT_ALLOWED))
        else:
            self.tasks.start(render_and_reply(), name=target)
