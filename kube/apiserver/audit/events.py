"""Builds audit events. A request produces one event for each stage that the policy does not omit.

Source of the semantics: audit.k8s.io/v1 (Event), and k8s.io/apiserver/pkg/audit.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Protocol

import msgspec
from msgspec import Raw, Struct

from kube.api.resources import ObjectHandler
from kube.api.types.authentication_v1 import UserInfo
from kube.api.validation.checks import parse_ip
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.meta.v1 import DeleteOptions, Status
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import micro_time_from_unix_seconds
from kube.apiserver.audit.documents import (
    decode_metadata,
    patch_as_json,
    strip_managed_fields,
    strip_object_managed_fields,
)
from kube.apiserver.audit.policy import (
    COMPLETE,
    LEVELS,
    NONE,
    RECEIVED,
    REQUEST,
    RESPONSE,
    STARTED,
    Policy,
    PolicyRule,
)
from kube.apiserver.authorization.interface import Attributes, AuthorizationPendingError, Authorizer, Decision
from kube.apiserver.http.messages import HttpRequest, HttpResponse
from kube.base.clock import Clock
from kube.base.concurrency.offload import offload
from kube.base.logging import get_logger
from kube.base.metrics import Metrics
from kube.client.interface import Patch

_DECISION_ANNOTATION: Final = "authorization.k8s.io/decision"
_MAX_USER_AGENT_LENGTH: Final = 1024
_MAX_FORWARDED_IPS: Final = 100
"""The maximum number of X-Forwarded-For addresses to log. The header can contain hundreds of thousands."""
_CLOSED_EARLY_STATUS: Final = {"metadata": {}, "status": "Success", "message": "Connection closed early"}
_STREAMING_SUBRESOURCES: Final = frozenset({"attach", "exec", "log", "portforward", "proxy"})


class AuditRecord(Struct):
    """The audit state of one request.

    ``annotations`` holds the audit annotations from admission. Each key maps to the annotation's value and
    the minimum audit level for logging it.
    """

    rule: PolicyRule
    event: dict[str, Any]
    attributes: Attributes
    annotations: dict[str, tuple[str, str]]
    sent: Callable[[], bytes] | None = None
    """Returns the JSON of the object in the request's body."""
    is_patch: bool = False
    is_deprecated: bool = False
    is_decided: bool = False
    """Whether the request has reached authorization."""

    @property
    def logs_response_body(self) -> bool:
        return self.rule.level == RESPONSE

    def set_request_object(self, objects: ObjectHandler, obj: Any) -> None:
        """Records the body of a create or update request. The log shows the object with its kind set and
        defaults applied.
        """
        self.sent = lambda: encode(objects.to_json_tree(objects.default(obj)))

    def set_request_patch(self, patch: Patch) -> None:
        self.sent = partial(patch_as_json, patch.data, may_be_yaml=patch.type.endswith("+yaml"))
        self.is_patch = True

    def set_delete_options(self, options: DeleteOptions) -> None:
        # Upstream's audit log shows DeleteOptions with this internal apiVersion.
        type_meta = {"kind": "DeleteOptions", "apiVersion": "meta.k8s.io/__internal"}
        self.sent = lambda: encode({**parse_json(encode(options)), **type_meta})

    async def prepare_response_body(self, response: bytes) -> Raw:
        """Returns the response JSON to include in the audit event."""
        line = response.rstrip()
        return Raw(await offload(strip_managed_fields, line) if self.rule.omit_managed_fields else line)

    def record_impersonation(self, user: UserInfo, constraint: str) -> None:
        """Records the impersonated user. ``constraint`` is the verb that authorized the impersonation, or ""
        for the legacy "impersonate" verb.
        """
        self.event["impersonatedUser"] = _user_to_dict(user)
        if constraint:
            self.event["authenticationMetadata"] = {"impersonationConstraint": constraint}
        self.attributes = msgspec.structs.replace(self.attributes, user=user)


class AuditBackend(Protocol):
    """A destination for audit events. ``name`` is used as its metric label."""

    name: str

    def write(self, line: bytes) -> None:
        """Writes one JSON-encoded event. Raises OSError."""

    async def aclose(self) -> None: ...


class Auditor:
    def __init__(
        self,
        policy: Policy,
        backends: Sequence[AuditBackend],
        authorizer: Authorizer,
        clock: Clock,
        metrics: Metrics,
    ) -> None:
        self._policy = policy
        self._backends = backends
        self._authorizer = authorizer
        self._clock = clock
        self._log = get_logger(__name__)
        prefix = "apiserver_audit"
        self._events = metrics.counter(
            f"{prefix}_event_total", "Events sent to the audit log."
        ).get_or_create_series()
        self._levels = metrics.counter(
            f"{prefix}_level_total", "Requests by the level that the policy gives them.", ("level",)
        )
        self._errors = metrics.counter(
            f"{prefix}_error_total", "Events that could not be logged.", ("plugin",)
        )

    async def aclose(self) -> None:
        for backend in self._backends:
            await backend.aclose()

    def log_request_received(
        self, request: HttpRequest, attributes: Attributes, audit_id: str
    ) -> AuditRecord | None:
        """Start the record of a request. Returns None if the policy excludes the request from the log."""
        record = self._create_record(request, attributes, audit_id)
        if record is not None:
            self._write_event(record, RECEIVED)
        return record

    def log_unauthenticated(
        self, request: HttpRequest, attributes: Attributes, audit_id: str, response: HttpResponse
    ) -> None:
        """Logs the single audit event for a request that failed authentication."""
        record = self._create_record(request, attributes, audit_id)
        if record is not None:
            record.event["responseStatus"] = {"metadata": {}, "code": response.status}
            _add_response_body(record, response.document)
            self._write_event(record, STARTED)

    def _create_record(
        self, request: HttpRequest, attributes: Attributes, audit_id: str
    ) -> AuditRecord | None:
        rule = self._policy.find_rule(attributes)
        self._levels.get_or_create_series(NONE if rule is None else rule.level).inc()
        if rule is None:
            return None
        event: dict[str, Any] = {
            "kind": "Event",
            "apiVersion": "audit.k8s.io/v1",
            "level": rule.level,
            "auditID": audit_id,
            "stage": RECEIVED,
            "requestURI": request.target,
            "verb": attributes.verb,
            "user": _user_to_dict(attributes.user),
            "sourceIPs": _source_ips(request),
            "requestReceivedTimestamp": micro_time_from_unix_seconds(self._clock.now()),
        }
        if agent := request.header("User-Agent"):
            event["userAgent"] = agent[:_MAX_USER_AGENT_LENGTH] + "...TRUNCATED" * (
                len(agent) > _MAX_USER_AGENT_LENGTH
            )
        if attributes.resource_request:
            event["objectRef"] = _drop_empty_fields(
                {
                    "resource": attributes.resource,
                    "namespace": attributes.namespace,
                    "name": attributes.name,
                    "apiGroup": attributes.api_group,
                    "apiVersion": attributes.api_version,
                    "subresource": attributes.subresource,
                }
            )
        return AuditRecord(rule, event, attributes, {})

    def log_response(self, record: AuditRecord, status: int, document: Struct | Raw | None = None) -> None:
        """Logs a complete response. ``document`` is the API object in its body."""
        self.log_response_started(record, status, document)
        self.log_response_complete(record)

    def log_response_started(
        self, record: AuditRecord, status: int, document: Struct | Raw | None = None
    ) -> None:
        """Records that the response has started. Only long-running requests log an event at this stage."""
        if annotations := self._collect_annotations(record):
            record.event["annotations"] = annotations
        record.event.setdefault("responseStatus", {"metadata": {}})["code"] = status
        with suppress(UnicodeEncodeError):  # omit a body with lone surrogates, which can't be encoded
            _add_response_body(record, document)
            _add_request_body(record)
        if _is_long_running(record.attributes):
            self._write_event(record, STARTED)

    def log_response_complete(self, record: AuditRecord) -> None:
        """Logs the ResponseComplete event."""
        annotations = record.event.get("annotations", {})
        if record.is_deprecated and annotations.get(_DECISION_ANNOTATION) != "forbid":
            record.event["annotations"] = {**annotations, "k8s.io/deprecated": "true"}
        self._write_event(record, COMPLETE)

    def log_interrupted(self, record: AuditRecord) -> None:
        """Logs a request that was cancelled before its response. The request may still have taken effect."""
        record.event["responseStatus"] = dict(_CLOSED_EARLY_STATUS)
        self.log_response(record, 200)

    def _collect_annotations(self, record: AuditRecord) -> dict[str, str]:
        known = LEVELS.index(record.rule.level)
        found = {
            key: text for key, (text, level) in record.annotations.items() if LEVELS.index(level) <= known
        }
        if not record.is_decided:
            return found
        try:
            verdict = self._authorizer.authorize(record.attributes)
        except AuthorizationPendingError:
            # The webhook's decision is no longer cached, so omit it.
            return found
        decision = "allow" if verdict.decision is Decision.ALLOW else "forbid"
        return {
            _DECISION_ANNOTATION: decision,
            "authorization.k8s.io/reason": verdict.reason,
            **found,
        }

    def _write_event(self, record: AuditRecord, stage: str) -> None:
        if stage in record.rule.omit_stages:
            return
        event = {
            **record.event,
            "stage": stage,
            "stageTimestamp": micro_time_from_unix_seconds(self._clock.now()),
        }
        line = msgspec.json.encode(event) + b"\n"
        self._events.inc()
        for backend in self._backends:
            try:
                backend.write(line)
            except OSError as error:
                self._errors.get_or_create_series(backend.name).inc()
                self._log.error("audit event lost", auditID=event["auditID"], error=str(error))


def _is_long_running(attributes: Attributes) -> bool:
    """Returns whether this is a watch or streaming request. For such a request, a ResponseStarted audit event
    is logged even if the request is rejected.
    """
    return attributes.resource_request and (
        attributes.verb == "watch" or attributes.subresource in _STREAMING_SUBRESOURCES
    )


def _source_ips(request: HttpRequest) -> list[str]:
    """Returns the addresses from proxy headers, which clients can forge, followed by the connection's address."""
    found = _normalize_ips(
        request.header("X-Forwarded-For").split(",", _MAX_FORWARDED_IPS)[:_MAX_FORWARDED_IPS]
    )
    found += [each for each in _normalize_ips([request.header("X-Real-Ip")]) if each not in found]
    return found + [
        each for each in _normalize_ips([request.remote.partition("%")[0]]) if [each] != found[-1:]
    ]


def _normalize_ips(texts: list[str]) -> list[str]:
    """Returns the valid IP addresses, formatted as Go does."""
    parsed = (parse_ip(text.strip()) for text in texts if text)
    return [str(getattr(each, "ipv4_mapped", None) or each) for each in parsed if each is not None]


def _add_request_body(record: AuditRecord) -> None:
    """Adds the request body to the audit event. Missing objectRef fields, such as the name, are filled from
    the body's metadata.
    """
    event, is_shown = record.event, record.rule.level in (REQUEST, RESPONSE)
    if record.sent is None or (record.is_patch and not is_shown):
        return
    sent = record.sent()
    if not record.is_patch:
        meta = decode_metadata(sent)
        known = {key: meta[key] for key in ("namespace", "name", "uid", "resourceVersion") if meta.get(key)}
        event["objectRef"] = {**known, **event["objectRef"]}
        if is_shown and record.rule.omit_managed_fields:
            sent = strip_object_managed_fields(sent)
    if is_shown and sent:
        event["requestObject"] = Raw(sent)


def _add_response_body(record: AuditRecord, document: Struct | Raw | None) -> None:
    if isinstance(document, Status):
        found = parse_json(encode(document))
        details = ("status", "message", "reason", "details")
        record.event["responseStatus"] |= {name: found[name] for name in details if name in found}
    if record.logs_response_body and document is not None:
        record.event["responseObject"] = document if isinstance(document, Raw) else Raw(encode(document))


def _user_to_dict(user: UserInfo) -> dict[str, Any]:
    return _drop_empty_fields(msgspec.structs.asdict(user) | {"extra": dict(user.extra)})


def _drop_empty_fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}
