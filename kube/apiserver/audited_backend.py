"""Audits requests from in-process components. HTTP requests are audited by the filter chain."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final
from urllib.parse import quote, urlencode

from multidict import CIMultiDict

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.backend.interface import DirectBackend
from kube.apiserver.backend.watch import ConvertingWatch
from kube.apiserver.endpoints.encoding import encode_for_audit
from kube.apiserver.endpoints.filters import build_request_attributes
from kube.apiserver.endpoints.requestinfo import request_info
from kube.apiserver.endpoints.resources import success_status_code
from kube.apiserver.http.messages import HttpRequest
from kube.apiserver.local import field_manager_for_user
from kube.apiserver.registry.context import RequestTelemetry
from kube.apiserver.registry.rest import Result
from kube.apiserver.storage.interface import EventSink
from kube.base.chance import SeededRandom
from kube.base.unpatched import asyncio
from kube.base.version import KUBERNETES_GIT_VERSION
from kube.client.http.codec import METHODS, encode_query
from kube.client.interface import ApiRequest, Patch, WatchHandle
lazy from kube.apiserver.audit.events import Auditor, AuditRecord

_IN_PROCESS_SOURCE_IP: Final = "127.0.0.1"


class AuditedBackend:
    """A Backend wrapper that writes each request to the audit log."""

    def __init__(self, backend: DirectBackend, auditor: Auditor, rng: SeededRandom) -> None:
        self._backend = backend
        self._auditor = auditor
        self._rng = rng

    async def call(
        self, request: ApiRequest, user: UserInfo, warnings: list[str], manager: str = ""
    ) -> Result:
        record = self._begin_audit_record(request, user, manager)
        if record is None:
            return await self._backend.call(request, user, warnings, manager)
        _record_request_body(record, request)
        with self._capture_outcome_in_audit_record(record) as observation:
            result = await self._backend.call(request, user, warnings, manager, observation=observation)
            document = await encode_for_audit(record, result, request.resource)
        self._auditor.log_response(record, success_status_code(result), document)
        return result

    async def watch(self, request: ApiRequest, user: UserInfo, sink: EventSink) -> WatchHandle:
        record = self._begin_audit_record(request, user)
        if record is None:
            return await self._backend.watch(request, user, sink)
        watch = ConvertingWatch(sink, None)
        with self._capture_outcome_in_audit_record(record) as observation:
            handle = await self._backend.watch(request, user, watch, observation=observation)
        self._auditor.log_response_started(record, 200)
        watch.attach_watch_handle(handle, partial(self._auditor.log_response_complete, record))
        return watch

    async def connect(self, request: ApiRequest, user: UserInfo, path: str = "") -> Any:
        record = self._begin_audit_record(request, user)
        if record is None:
            return await self._backend.connect(request, user, path)
        with self._capture_outcome_in_audit_record(record) as observation:
            stream = await self._backend.connect(request, user, path, observation=observation)
        self._auditor.log_response(record, 200)
        return stream

    def _begin_audit_record(
        self, request: ApiRequest, user: UserInfo, manager: str = ""
    ) -> AuditRecord | None:
        agent = f"{manager or field_manager_for_user(user)}/{KUBERNETES_GIT_VERSION}"
        posted = request.verb == "create" and not request.subresource
        path = request.resource.path(request.namespace, "" if posted else request.name, request.subresource)
        query = urlencode(tuple(encode_query(request)), errors="backslashreplace")
        sent = HttpRequest(
            METHODS[request.verb],
            quote(path, errors="backslashreplace") + (f"?{query}" if query else ""),
            CIMultiDict({"User-Agent": agent}),
            remote=_IN_PROCESS_SOURCE_IP,
        )
        info = request_info(sent.method, sent.path, sent.query)
        record = self._auditor.log_request_received(
            sent, build_request_attributes(user, info), self._rng.uid()
        )
        if record is not None:
            record.is_decided, record.is_deprecated = True, bool(request.resource.deprecation)
        return record

    @contextmanager
    def _capture_outcome_in_audit_record(self, record: AuditRecord) -> Iterator[RequestTelemetry]:
        """Collects admission annotations in the audit record, and logs any exception as the response."""
        try:
            yield RequestTelemetry(record.annotations)
        except ApiError as error:
            self._auditor.log_response(record, error.code, error.to_status())
            raise
        except asyncio.CancelledError:
            self._auditor.log_interrupted(record)
            raise
        except Exception:
            self._auditor.log_response(record, 500)
            raise


def _record_request_body(record: AuditRecord, request: ApiRequest) -> None:
    body = request.body
    if isinstance(body, Patch):
        record.set_request_patch(body)
    elif body is not None:
        resource = request.resource.subresource(request.subresource) if request.subresource else None
        record.set_request_object((resource or request.resource).objects, body)
    elif request.options.delete is not None:
        record.set_delete_options(request.options.delete)
