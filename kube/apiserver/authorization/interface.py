"""The authorizer interface and the errors for unauthorized requests.

Source of the semantics: k8s.io/apiserver/pkg/authorization/authorizer, and the page "Authorization".
"""

from collections.abc import Awaitable, Callable
from enum import Enum
from functools import partial
from typing import Final, Protocol

from msgspec import Struct

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import INTERNAL_ERROR, ApiError, ForbiddenError, forbidden
from kube.apimachinery.field import aggregate_error_messages
from kube.apimachinery.gofmt import quote
from kube.apimachinery.version import GroupResource


class Attributes(Struct, frozen=True, kw_only=True):
    """The request to authorize (k8s.io/apiserver/pkg/authorization/authorizer).

    For a resource request, ``verb`` is the API verb, and the selectors come from the query. A non-resource
    request sets only ``user``, ``path`` and ``verb``, which is then the lowercase HTTP method.
    """

    user: UserInfo
    verb: str
    namespace: str = ""
    api_group: str = ""
    api_version: str = ""
    resource: str = ""
    subresource: str = ""
    name: str = ""
    resource_request: bool = True
    path: str = ""
    label_selector: str = ""
    field_selector: str = ""


class Decision(Enum):
    DENY = 0
    ALLOW = 1
    NO_OPINION = 2


class AuthorizationVerdict(Struct, frozen=True):
    """An authorization result. ``reason``, if any, is shown to a denied user. ``error`` explains why an
    authorizer could not decide.
    """

    decision: Decision
    reason: str = ""
    error: str = ""


NO_OPINION: Final = AuthorizationVerdict(Decision.NO_OPINION)
ALLOWED: Final = AuthorizationVerdict(Decision.ALLOW)


class AuthorizationPendingError(Exception):
    """An authorizer must call its webhook before it can decide. Await ``ask``, then retry the authorization."""

    def __init__(self, ask: Callable[[], Awaitable[None]]) -> None:
        super().__init__("the authorization webhook has not been asked yet")
        self.ask = ask


class Authorizer(Protocol):
    def authorize(self, attributes: Attributes, /) -> AuthorizationVerdict:
        """Decides from in-memory state without blocking. Raises AuthorizationPendingError if a webhook must
        be called first; see ``retry_while_authorization_pending``.
        """
        ...


async def retry_while_authorization_pending[T](decide: Callable[[], T]) -> T:
    """Returns the result of ``decide``. If ``decide`` raises AuthorizationPendingError, waits for the
    webhook's response and calls ``decide`` again.
    """
    while True:
        try:
            return decide()
        except AuthorizationPendingError as question:
            await question.ask()


class AllowAll:
    """Allows every request (``--authorization-mode=AlwaysAllow``)."""

    def authorize(self, _: Attributes) -> AuthorizationVerdict:
        return ALLOWED


ALLOW_ALL: Final = AllowAll()


class DenyAll:
    """Denies everything (``--authorization-mode=AlwaysDeny``)."""

    def authorize(self, _: Attributes) -> AuthorizationVerdict:
        return AuthorizationVerdict(Decision.NO_OPINION, "Everything is forbidden.")


DENY_ALL: Final = DenyAll()


class PrivilegedGroupAuthorizer:
    """Allows every request from members of the given groups."""

    def __init__(self, *groups: str) -> None:
        self._groups = frozenset(groups)

    def authorize(self, attributes: Attributes) -> AuthorizationVerdict:
        return NO_OPINION if self._groups.isdisjoint(attributes.user.groups) else ALLOWED


class UnionAuthorizer:
    """Tries each authorizer in order until one allows or denies the request."""

    def __init__(self, *authorizers: Authorizer) -> None:
        self.authorizers = authorizers

    def authorize(self, attributes: Attributes) -> AuthorizationVerdict:
        undecided: tuple[AuthorizationVerdict, ...] = ()
        for authorizer in self.authorizers:
            verdict = authorizer.authorize(attributes)
            if verdict is NO_OPINION:
                continue
            if verdict.decision is Decision.ALLOW or verdict.decision is Decision.DENY:
                return verdict
            undecided += (verdict,)
        return _merge_verdicts(undecided)


def _merge_verdicts(undecided: tuple[AuthorizationVerdict, ...]) -> AuthorizationVerdict:
    reasons = "\n".join([each.reason for each in undecided if each.reason])
    errors = aggregate_error_messages([each.error for each in undecided if each.error])
    return AuthorizationVerdict(Decision.NO_OPINION, reasons, errors) if reasons or errors else NO_OPINION


async def authorize_or_raise(
    authorizer: Authorizer, attributes: Attributes, timer: AuthorizationTimer | None = None
) -> None:
    """Raises ApiError (403) with the authorizer's reason if the request is not allowed, or AuthorizerError if
    authorization failed.
    """
    if timer is not None:
        timer.begin()
    verdict: AuthorizationVerdict | None = None
    try:
        verdict = authorizer.authorize(attributes)
    except AuthorizationPendingError:
        verdict = await retry_while_authorization_pending(partial(authorizer.authorize, attributes))
    finally:
        if timer is not None:
            timer.stop_and_record_verdict(verdict)
    if verdict.decision is not Decision.ALLOW:
        raise _verdict_to_error(verdict, attributes)


def _verdict_to_error(verdict: AuthorizationVerdict, attributes: Attributes) -> ApiError:
    if verdict.error:
        return AuthorizerError(500, INTERNAL_ERROR, verdict.error)
    refusal = build_forbidden_error(attributes, verdict.reason)
    refusal.decision = verdict.decision
    return refusal


class AuthorizerError(ApiError):
    """No authorizer allowed the request, and one of them failed."""


class AuthorizationDeniedError(ForbiddenError):
    """The request was denied by authorization or has invalid impersonation headers. Admission denials use a
    plain ApiError.
    """

    decision = Decision.NO_OPINION


class AuthorizationTimer:
    """Records the time that one request has spent in authorization, and the latest decision, for metrics."""

    __slots__ = ("_began", "_stopwatch", "result", "seconds")

    def __init__(self, stopwatch: Callable[[], float]) -> None:
        self._stopwatch = stopwatch
        self._began = 0.0
        self.seconds = 0.0
        self.result = ""

    def begin(self) -> None:
        self._began = self._stopwatch()

    def stop_and_record_verdict(self, verdict: AuthorizationVerdict | None) -> None:
        """Records the decision and its duration. ``verdict`` is None if an authorizer raised an exception."""
        self.seconds += self._stopwatch() - self._began
        if verdict is None:
            self.result = "error"
        elif verdict.decision is Decision.ALLOW:
            self.result = "allowed"
        elif verdict.error:
            self.result = "error"
        else:
            self.result = "denied" if verdict.decision is Decision.DENY else "no-opinion"


def build_forbidden_error(attributes: Attributes, reason: str = "") -> AuthorizationDeniedError:
    """Builds the 403 error for an unauthorized request."""
    why = forbidden_message(attributes)
    if reason:
        why = f"{why}: {reason}"
    error = forbidden(GroupResource(attributes.api_group, attributes.resource), attributes.name, why)
    return AuthorizationDeniedError(error.code, error.reason, error.message, error.details)


def forbidden_message(attributes: Attributes) -> str:
    """Returns upstream's "User X cannot ..." message for an unauthorized request."""
    user, verb = quote(attributes.user.username), attributes.verb
    if not attributes.resource_request:
        return f"User {user} cannot {verb} path {quote(attributes.path)}"
    resource = attributes.resource
    if attributes.subresource:
        resource = f"{resource}/{attributes.subresource}"
    group = quote(attributes.api_group)
    what = f"User {user} cannot {verb} resource {quote(resource)} in API group {group}"
    if attributes.namespace:
        return f"{what} in the namespace {quote(attributes.namespace)}"
    return f"{what} at the cluster scope"
