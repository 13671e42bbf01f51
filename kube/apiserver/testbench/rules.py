"""The specification of a fault rule: which requests it selects and what it does to them."""

from fnmatch import fnmatchcase
from typing import Any, Final, TypedDict

import msgspec
from msgspec.structs import replace

from kube.api.resources import Resource, ResourceTable
from kube.apimachinery import errors
from kube.apimachinery.config_files import suggest_name
from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import ensure_decoder
from kube.apiserver.http.messages import ConnectionDroppedError
from kube.apiserver.interception import InterceptedCall
from kube.apiserver.request_log import WRITES
from kube.base.durations import parse_positive_duration
from kube.client.kinds import resolve_resource

WATCH_ACTIONS: Final = ("delay-watches", "break-watches", "expire-watches")
ACTIONS: Final = ("fail", "delay", "drop", "lose-answer", *WATCH_ACTIONS)
_VERBS: Final = ("get", "list", "watch", *WRITES, "write")
_VERB_ALIASES: Final = frozendict({"put": "update", "replace": "update", "post": "create", "apply": "patch"})
"""Maps HTTP and kubectl terms to Kubernetes verbs, for "did you mean" hints."""
_REJECTION_MESSAGE: Final = "a test bench rule rejected the request"


class FaultSelection(TypedDict, total=False):
    """The keyword arguments that select which requests an injected fault applies to. An omitted argument
    matches everything.
    """

    user: str
    """The user name, in which ``*`` matches any string. If omitted, the rule matches every client except the
    cluster's own components.
    """
    agent: str
    """The program name from the User-Agent header, in which ``*`` matches any string."""
    verb: str
    """An API verb such as ``update``, or ``write`` for all writes."""
    resource: str | type[Any]
    """The resource, as a type or as a name such as ``pods`` or ``pods/status``."""
    namespace: str
    """The namespace, in which ``*`` matches any string."""
    name: str
    """The object's name, in which ``*`` matches any string."""
    nth: int
    """The first matching request to affect, counted from 1. Without ``times``, only that one is affected."""
    times: int
    """The maximum number of requests to affect."""
    share: float
    """The fraction of the matching requests to affect, from 0 to 1."""
    seed: int
    """The random seed that decides which requests are affected when the ``share`` field is set."""
    optional: bool
    """Whether the fault may affect no request. Otherwise that is an error."""


class RuleSpec(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """A fault rule: an action, and the requests that it applies to. Empty fields match every request.
    ``user``, ``agent``, ``namespace`` and ``name`` may contain ``*``.

    The rule starts at the ``nth`` matching request, and from then on affects the fraction ``share`` of them.
    It stops after affecting ``times`` requests. With ``nth`` but no ``times``, it affects only one.
    """

    action: str
    user: str = ""
    agent: str = ""
    verb: str = ""
    resource: str = ""
    namespace: str = ""
    name: str = ""
    nth: int | None = None
    times: int | None = None
    share: float = 1.0
    seed: int = 0
    status: int | None = None
    retry_after: int | None = None
    seconds: float | None = None
    optional: bool = False

    def matches(self, call: InterceptedCall) -> bool:
        request = call.request
        if call.agent is None and not self.user:
            return False
        verb = "watch" if self.action in WATCH_ACTIONS else self.verb
        resource = f"{request.resource.group_resource}/{request.subresource}".rstrip("/")
        patterns = (self.user, self.agent, self.namespace, self.name)
        values = (call.user, call.agent or "", request.namespace, call.name)
        return (
            (request.verb in WRITES if verb == "write" else verb in ("", request.verb))
            and self.resource in ("", resource)
            and all(
                not each or fnmatchcase(value, each) for each, value in zip(patterns, values, strict=True)
            )
        )

    def build_error(self, call: InterceptedCall) -> ApiError:
        """Returns the error that the client receives instead of a response."""
        if self.action == "expire-watches":
            return errors.expired("too old resource version: a rule of the test bench has expired the watch")
        match self.status:
            case None:
                return ConnectionDroppedError("a rule of the test bench has dropped the connection")
            case 409:
                return errors.conflict(call.request.resource.group_resource, call.name)
            case 429:
                return errors.too_many_requests(_REJECTION_MESSAGE, self.retry_after or 1)
            case 500:
                return errors.internal_error(_REJECTION_MESSAGE)
            case 503:
                return errors.service_unavailable(_REJECTION_MESSAGE)
            case 403:
                return errors.forbidden(call.request.resource.group_resource, call.name, _REJECTION_MESSAGE)
            case 404:
                return errors.not_found(call.request.resource.group_resource, call.name)
        return ApiError(self.status, errors.reason_for_code(self.status), _REJECTION_MESSAGE)


def parse_rule(fields: dict[str, Any], table: ResourceTable) -> RuleSpec:
    """Builds and validates a rule from its JSON fields. Raises ValueError."""
    known = RuleSpec.__struct_encode_fields__
    for name in fields.keys() - known:
        raise ValueError(f"a rule has no {name!r}: {suggest_name(name, known, 'fields')}")
    fields = {
        name: value for name, value in fields.items() if value != "*" or name not in ("verb", "resource")
    }
    if fields.get("seconds") is not None:
        fields["seconds"] = parse_positive_duration(fields["seconds"], "the delay")
    if isinstance(kind := fields.get("resource"), type):
        fields["resource"] = _find_resource(table, kind).group_resource
    try:
        rule = msgspec.convert(fields, ensure_decoder(RuleSpec))
    except msgspec.ValidationError as error:
        raise ValueError(f"the rule is not valid: {error}") from None
    for what, given, allowed in (("action", rule.action, ACTIONS), ("verb", rule.verb or "get", _VERBS)):
        if given not in allowed:
            raise ValueError(
                f"there is no {what} {given!r}: {suggest_name(_VERB_ALIASES.get(given.lower(), given), allowed, f'{what}s')}"
            )
    action = rule.action
    if action == "fail" and rule.status is None:
        rule = replace(rule, status=500)
    if action == "lose-answer" and not rule.verb:
        rule = replace(rule, verb="write")
    counts = (rule.nth, rule.times, rule.retry_after)
    mistakes = {
        "nth, times and the retry delay must be 1 or more": any(n is not None and n < 1 for n in counts),
        "share must be more than 0 and at most 1": not 0 < rule.share <= 1,
        "a status is valid only with the action fail": action != "fail" and rule.status is not None,
        "status must be an error code, from 400 to 599": rule.status is not None
        and not 400 <= rule.status < 600,
        "a retry delay is valid only with status 429": rule.status != 429 and rule.retry_after is not None,
        "seconds is valid only for delays": not action.startswith("delay") and rule.seconds is not None,
        "a delay needs seconds": action == "delay" and rule.seconds is None,
        "only writes lose their answer: use drop": action == "lose-answer" and rule.verb in _VERBS[:3],
        "a rule for watches needs no verb": action in WATCH_ACTIONS and rule.verb not in ("", "watch"),
    }
    for mistake in filter(mistakes.get, mistakes):
        raise ValueError(mistake)
    return replace(rule, resource=_resolve_resource_name(rule, table)) if rule.resource else rule


def _resolve_resource_name(rule: RuleSpec, table: ResourceTable) -> str:
    """Returns the full resource name, such as ``deployments.apps/status`` for ``deploy/status``. Raises ValueError."""
    name, _, part = rule.resource.partition("/")
    if part and not table.resolve(name) and table.resolve(part):
        raise ValueError(f'the group comes after the resource: did you mean "{part}.{name}"?')
    resource = _find_resource(table, name)
    served = resource.subresource(part) if part else resource
    if served is None:
        parts = [each.name for each in resource.subresources]
        remedy = suggest_name(part, parts, "subresources") if parts else "it has none"
        raise ValueError(f"{resource.plural} has no subresource {part!r}: {remedy}")
    if rule.verb not in ("", "write", *served.verbs):
        raise ValueError(f"{rule.resource} has no verb {rule.verb}: its verbs are {', '.join(served.verbs)}")
    if rule.namespace and not resource.namespaced:
        raise ValueError(f"{resource.plural} have no namespace: leave it out")
    return f"{resource.group_resource}/{part}".rstrip("/")


def _find_resource(table: ResourceTable, kind: str | type[Any]) -> Resource:
    try:
        return resolve_resource(table, kind)
    except LookupError as error:
        raise ValueError(str(error)) from None
