"""Audits requests from in-process components. HTTP requests are audited by the filter chain."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, urlencode

from multidict import CIMultiDict

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.backend.interface import DirectBackend
from kube.apiserver.backend.watch import ConvertingWatch
from kube.apiserver.endpoints.encoding import audited_document
from kube.apiserver.endpoints.filters import attributes_of
from kube.apiserver.endpoints.requestinfo import request_info
from kube.apiserver.endpoints.resources import status_of
from kube.apiserver.http.messages import HttpRequest
from kube.apiserver.local import field_manager
from kube.apiserver.registry.context import Observation
from kube.apiserver.registry.rest import Result
from kube.apiserver.storage.interface import EventSink
from kube.base.chance import Chance
from kube.base.version import KUBERNETES_GIT_VERSION
from kube.client.http.codec import METHODS, query_of
from kube.client.interface import Patch, Request, WatchHandle

if TYPE_CHECKING:
    from kube.apiserver.audit.events import Auditor, Record

_ADDRESS: Final = "127.0.0.1"


class AuditedBackend:
    """A Backend wrapper that writes each request to the audit log."""

    def __init__(self, backend: DirectBackend, auditor: "Auditor", chance: Chance) -> None:
        self._backend = backend
        self._auditor = auditor
        self._chance = chance

    async def call(self, request: Request, user: UserInfo, warnings: list[str], manager: str = "") -> Result:
        record = self._begin(request, user, manager)
        if record is None:
            return await self._backend.call(request, user, warnings, manager)
        _note_body(record, request)
        with self._logged(record) as observation:
            result = await self._backend.call(request, user, warnings, manager, observation=observation)
            document = await audited_document(record, result, request.resource)
        self._auditor.answered(record, status_of(result), document)
        return result

    async def watch(self, request: Request, user: UserInfo, sink: EventSink) -> WatchHandle:
        record = self._begin(request, user)
        if record is None:
            return await self._backend.watch(request, user, sink)
        watch = ConvertingWatch(sink, None)
        with self._logged(record) as observation:
            handle = await self._backend.watch(request, user, watch, observation=observation)
        self._auditor.started(record, 200)
        watch.begin(handle, partial(self._auditor.ended, record))
        return watch

    async def connect(self, request: Request, user: UserInfo, path: str = "") -> Any:
        record = self._begin(request, user)
        if record is None:
            return await self._backend.connect(request, user, path)
        with self._logged(record) as observation:
            stream = await self._backend.connect(request, user, path, observation=observation)
        self._auditor.answered(record, 200)
        return stream

    def _begin(self, request: Request, user: UserInfo, manager: str = "") -> "Record | None":
        agent = f"{manager or field_manager(user)}/{KUBERNETES_GIT_VERSION}"
        posted = request.verb == "create" and not request.subresource
        path = request.resource.path(request.namespace, "" if posted else request.name, request.subresource)
        query = urlencode(tuple(query_of(request)), errors="backslashreplace")
        sent = HttpRequest(
            METHODS[request.verb],
            quote(path, errors="backslashreplace") + (f"?{query}" if query else ""),
            CIMultiDict({"User-Agent": agent}),
            remote=_ADDRESS,
        )
        info = request_info(sent.method, sent.path, sent.query)
        record = self._auditor.begin(sent, attributes_of(user, info), self._chance.uid())
        if record is not None:
            record.is_decided, record.is_deprecated = True, bool(request.resource.deprecation)
        return record

    @contextmanager
    def _logged(self, record: "Record") -> Iterator[Observation]:
        """Collects admission annotations in the audit record, and logs any exception as the response."""
        try:
            yield Observation(record.annotations)
        except ApiError as error:
            self._auditor.answered(record, error.code, error.to_status())
            raise
        except asyncio.CancelledError:
            self._auditor.interrupted(record)
            raise
        except Exception:
            self._auditor.answered(record, 500)
            raise


def _note_body(record: "Record", request: Request) -> None:
    body = request.body
    if isinstance(body, Patch):
        record.sends_patch(body)
    elif body is not None:
        row = request.resource.subresource(request.subresource) if request.subresource else None
        record.sends((row or request.resource).objects, body)
    elif request.options.delete is not None:
        record.sends_options(request.options.delete)
