"""The authentication and authorization metrics defined upstream in
k8s.io/apiserver/pkg/endpoints/filters/metrics.go.
"""

from typing import Final

from kube.apiserver.authentication.interface import Credentials
from kube.apiserver.authorization.interface import AuthorizationTimer
from kube.base.cache import memoize
from kube.base.clock import Clock, get_time_function_for_metrics
from kube.base.metrics import Histogram, MetricFamily, Metrics, Reading

_BUCKETS: Final = tuple(0.001 * 2**power for power in range(15))
_KNOWN_USERS: Final = frozenset(
    {"admin", "client", "kube_proxy", "kubelet", "system:serviceaccount:kube-system:default"}
)


class AuthnAuthzMetrics:
    """Records the results and durations of authenticating and authorizing HTTP requests."""

    def __init__(self, metrics: Metrics, clock: Clock) -> None:
        self.stopwatch = get_time_function_for_metrics(clock)
        self._users = metrics.counter(
            "authenticated_user_requests", "Authenticated requests by username category.", ("username",)
        )
        self._logins = _register_attempt_metrics(
            metrics, "authentication", "authentication_attempts", "Authentication attempts."
        )
        self._decisions = _register_attempt_metrics(
            metrics, "authorization", "authorization_attempts_total", "Authorization attempts."
        )
        self._success, self._allowed = (
            self._logins.get_or_create_series("success"),
            self._decisions.get_or_create_series("allowed"),
        )

    def record_authn_success(self, username: str, began: float) -> None:
        """Records a successful authentication that started at stopwatch time ``began``."""
        self._success.recent.append(self.stopwatch() - began)
        self._users.get_or_create_series(_username_label(username)).inc()

    def record_authn_failure(self, credentials: Credentials, began: float) -> None:
        result = "error" if credentials.authorization or credentials.certificate else "failure"
        self._logins.get_or_create_series(result).observe(self.stopwatch() - began)

    def record_authz_decision(self, timer: AuthorizationTimer | None) -> None:
        """Records the authorization decision of a finished request, if an authorizer was consulted."""
        if timer is not None and timer.result == "allowed":
            self._allowed.recent.append(timer.seconds)
        elif timer is not None and timer.result:
            self._decisions.get_or_create_series(timer.result).observe(timer.seconds)


def _register_attempt_metrics(
    metrics: Metrics, step: str, attempts: str, help_: str
) -> MetricFamily[Histogram]:
    """Registers a duration histogram labelled by result, and an attempts counter derived from it."""
    family = metrics.histogram(
        f"{step}_duration_seconds", f"Time that the {step} of a request took.", ("result",), _BUCKETS
    )

    def read_counts() -> Reading:
        return [(labels, seconds.count) for labels, seconds in family.children()]

    metrics.register_callback(attempts, help_, read_counts, labels=("result",), kind="counter")
    return family


@memoize(1024)
def _username_label(username: str) -> str:
    """Reduces a username to a few categories, so that metrics reveal no users and keep a low cardinality."""
    if username in _KNOWN_USERS:
        return username
    return "email_id" if "@" in username else "other"
