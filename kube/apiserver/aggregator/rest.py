"""Lets in-process components list and delete objects on extension API servers. Requests from HTTP clients
don't use this module; they are proxied to the extension server.
"""

from collections.abc import Callable
from typing import Any, Final
from urllib.parse import quote, urlencode

from kube.api.discovery import DiscoveryDocuments
from kube.api.helpers.api_services import is_api_service_available
from kube.api.resources import ResourceTable
from kube.apimachinery.errors import CAUSE_UNEXPECTED_RESPONSE, generic_server_response
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import ObjectResult
from kube.apiserver.storage.interface import ListOptions, ListResult, StoredObjectVersion
from kube.apiserver.webhook.errors import OutgoingRequestError, error_from_response
from kube.client.http import codec as http_codec
from kube.client.interface import ApiRequest, Verb
lazy from kube.apiserver.aggregator.extension_server import ExtensionServer

Find = Callable[[str, str], "ExtensionServer | None"]
"""Returns the extension server for a group and version."""
_SUCCESS_STATUS_CODES: Final = (200, 202)


class ExtensionServerRestHandler:
    """The REST handler for a resource served by an extension server."""

    def __init__(self, find: Find) -> None:
        self._find = find

    async def list(self, ctx: RequestContext, _: ListOptions) -> ListResult:
        return _to_list_result(await self._send_request(ctx, "list"))

    async def delete(self, ctx: RequestContext) -> ObjectResult:
        return ObjectResult(await self._send_request(ctx, "delete"))

    async def delete_collection(self, ctx: RequestContext) -> ListResult:
        return _to_list_result(await self._send_request(ctx, "deletecollection"))

    async def _send_request(self, ctx: RequestContext, verb: Verb) -> Any:
        """Sends the request to the extension server and returns the decoded response. Raises ApiError."""
        server = self._find(*ctx.resource.group_version)
        if server is None:
            raise generic_server_response(404, "")
        if not is_api_service_available(server.service):
            raise generic_server_response(503, "", server_message="service unavailable")
        request = ApiRequest(
            verb=verb, resource=ctx.resource, namespace=ctx.namespace, name=ctx.name, options=ctx.options
        )
        sent = http_codec.encode_request(request)
        path = f"{quote(sent.path)}?{urlencode(sent.query)}"
        try:
            response = await server.send_request(sent.method, path, ctx.user, body=sent.body)
        except OutgoingRequestError as error:
            raise generic_server_response(
                503, "", server_message=f"error trying to reach service: {error}"
            ) from error
        if response.status not in _SUCCESS_STATUS_CODES:
            refusal = error_from_response(response.status, sent.method, response.headers, response.body)
            if refusal.code == 404 and refusal.has_cause(CAUSE_UNEXPECTED_RESPONSE):
                # It has no Status, so it does not prove that an owner is gone, or that a namespace is empty.
                raise generic_server_response(
                    503, "", server_message="the extension server responded with a plain 404"
                )
            raise refusal
        return http_codec.decode_response(request, response.body)


class DiscoveryRestHandler:
    """Serves the ``/apis/GROUP/VERSION`` discovery documents to in-process components."""

    def __init__(self, table: ResourceTable) -> None:
        self._discovery = DiscoveryDocuments(table)

    async def get(self, ctx: RequestContext) -> ObjectResult:
        found = self._discovery.resource_list(ctx.namespace, ctx.name)
        if found is None:
            raise generic_server_response(404, "")
        return ObjectResult(found)


def _to_list_result(found: Any) -> ListResult:
    return ListResult(
        entries=[StoredObjectVersion(b"", 0, item) for item in found.items], resource_version=""
    )
