"""Authorization checks, such as `authorizer.group('apps').resource('deployments').check('create').allowed()`.

Only admission policies and match conditions have the `authorizer` and `authorizer.requestResource` variables.
They supply the function that makes the decisions.

The behavior follows k8s.io/apiserver/pkg/cel/library/authz.go.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, ClassVar, Final

from kube.apimachinery import names
from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.library import costs
from kube.cel.types import BOOL, STRING, Type, opaque_type

AUTHORIZER: Final = opaque_type("kubernetes.authorization.Authorizer")
PATH_CHECK: Final = opaque_type("kubernetes.authorization.PathCheck")
GROUP_CHECK: Final = opaque_type("kubernetes.authorization.GroupCheck")
RESOURCE_CHECK: Final = opaque_type("kubernetes.authorization.ResourceCheck")
DECISION: Final = opaque_type("kubernetes.authorization.Decision")


@dataclass(frozen=True, slots=True)
class AuthorizationDecision:
    cel_type: ClassVar[Type] = DECISION
    allowed: bool
    reason: str = ""
    error: str | None = None


@dataclass(frozen=True, slots=True)
class AuthorizationQuery:
    """The attributes of an authorization check. The subject is ``service_account`` if set, and otherwise the
    requesting user.

    The check is for the non-resource ``path`` if that is set, and otherwise for the resource.
    """

    verb: str = ""
    service_account: tuple[str, str] | None = None
    """The namespace and name of the service account whose access is checked, or None for the requesting user."""
    path: str = ""
    group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    field_selector: str = ""
    label_selector: str = ""


Decide = Callable[[AuthorizationQuery], AuthorizationDecision]


@dataclass(frozen=True, slots=True)
class _AuthorizationCheck:
    decide: Decide
    question: AuthorizationQuery = AuthorizationQuery()


class AuthorizerValue(_AuthorizationCheck):
    __slots__ = ()
    cel_type: ClassVar[Type] = AUTHORIZER


class _NonResourcePathCheck(_AuthorizationCheck):
    __slots__ = ()
    cel_type: ClassVar[Type] = PATH_CHECK


class _GroupCheck(_AuthorizationCheck):
    __slots__ = ()
    cel_type: ClassVar[Type] = GROUP_CHECK


class ResourceCheck(_AuthorizationCheck):
    __slots__ = ()
    cel_type: ClassVar[Type] = RESOURCE_CHECK


def _build_path_check(authorizer: AuthorizerValue, path: str) -> _NonResourcePathCheck:
    if not path.strip():
        raise EvaluationError("path must not be empty")
    return _NonResourcePathCheck(authorizer.decide, replace(authorizer.question, path=path))


def _build_group_check(authorizer: AuthorizerValue, group: str) -> _GroupCheck:
    return _GroupCheck(authorizer.decide, replace(authorizer.question, group=group))


def _authorizer_for_service_account(
    authorizer: AuthorizerValue, namespace: str, name: str
) -> AuthorizerValue:
    if names.name_is_dns_subdomain(name):
        raise EvaluationError("Invalid service account name")
    if names.name_is_dns_label(namespace):
        raise EvaluationError("Invalid service account namespace")
    return AuthorizerValue(authorizer.decide, AuthorizationQuery(service_account=(namespace, name)))


def _build_resource_check(check: _GroupCheck, resource: str) -> ResourceCheck:
    if not resource.strip():
        raise EvaluationError("resource must not be empty")
    return ResourceCheck(check.decide, replace(check.question, resource=resource))


def _run_authorization_check(check: _AuthorizationCheck, verb: str) -> AuthorizationDecision:
    return check.decide(replace(check.question, verb=verb))


def _build_setter_overload(
    function: str, overload: str, field: str, rule: costs.Rule | None = None
) -> Overload:
    """Builds a CEL method that sets one field of an authorization check, such as its namespace."""

    def set_field(check: ResourceCheck, value: str) -> ResourceCheck:
        change: dict[str, Any] = {field: value}
        return ResourceCheck(check.decide, replace(check.question, **change))

    return Overload(
        function, overload, (RESOURCE_CHECK, STRING), RESOURCE_CHECK, set_field, member=True, **(rule or {})
    )


FUNCTIONS: Final = (
    Overload("path", "authorizer_path", (AUTHORIZER, STRING), PATH_CHECK, _build_path_check, member=True),
    Overload("group", "authorizer_group", (AUTHORIZER, STRING), GROUP_CHECK, _build_group_check, member=True),
    Overload(
        "serviceAccount",
        "authorizer_serviceaccount",
        (AUTHORIZER, STRING, STRING),
        AUTHORIZER,
        _authorizer_for_service_account,
        member=True,
    ),
    Overload(
        "resource",
        "groupcheck_resource",
        (GROUP_CHECK, STRING),
        RESOURCE_CHECK,
        _build_resource_check,
        member=True,
    ),
    _build_setter_overload("subresource", "resourcecheck_subresource", "subresource"),
    _build_setter_overload("namespace", "resourcecheck_namespace", "namespace"),
    _build_setter_overload("name", "resourcecheck_name", "name"),
    _build_setter_overload("fieldSelector", "authorizer_fieldselector", "field_selector", costs.SELECTOR),
    _build_setter_overload("labelSelector", "authorizer_labelselector", "label_selector", costs.SELECTOR),
    Overload(
        "check",
        "pathcheck_check",
        (PATH_CHECK, STRING),
        DECISION,
        _run_authorization_check,
        member=True,
        **costs.AUTHORIZATION,
    ),
    Overload(
        "check",
        "resourcecheck_check",
        (RESOURCE_CHECK, STRING),
        DECISION,
        _run_authorization_check,
        member=True,
        **costs.AUTHORIZATION,
    ),
    Overload(
        "errored",
        "decision_errored",
        (DECISION,),
        BOOL,
        lambda decision: decision.error is not None,
        member=True,
    ),
    Overload(
        "error", "decision_error", (DECISION,), STRING, lambda decision: decision.error or "", member=True
    ),
    Overload(
        "allowed", "decision_allowed", (DECISION,), BOOL, lambda decision: decision.allowed, member=True
    ),
    Overload("reason", "decision_reason", (DECISION,), STRING, lambda decision: decision.reason, member=True),
)
