"""Health endpoints: `/healthz`, `/livez`, `/readyz`, each of their checks, and `/version`.

Source of the semantics: k8s.io/apiserver/pkg/server/healthz, and the page "Kubernetes API health endpoints".
Failure reasons are logged but withheld from the summary response.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

import msgspec

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.apiserver.http.messages import HttpResponse, Query, text_response
from kube.base.logging import get_logger
from kube.base.metrics import Metrics
from kube.base.process.metrics import BUILD_INFO, add_process_metrics
from kube.base.version import KUBERNETES_MAJOR

Check = Callable[[], str | Awaitable[str]]
"""A health check. Returns an error message, or "" if healthy. It runs on the event loop for every request."""

ENDPOINTS: Final = ("healthz", "livez", "readyz")


def always_healthy() -> str:
    return ""


async def _run_health_check(check: Check) -> str:
    result = check()
    return result if isinstance(result, str) else await result


class HealthChecks:
    """Named checks and their endpoints, in the order of registration."""

    def __init__(self) -> None:
        self._checks: dict[str, dict[str, Check]] = {endpoint: {} for endpoint in ENDPOINTS}
        self._metrics = Metrics()
        self._last = self._metrics.gauge(
            "kubernetes_healthcheck", "1 if the last run of the check succeeded.", ("name", "type")
        )
        self._runs = self._metrics.counter(
            "kubernetes_healthchecks_total", "Runs of the check by result.", ("name", "type", "status")
        )
        add_process_metrics(self._metrics, "process_start_time_seconds")
        self._log = get_logger(__name__)
        self.add("ping", always_healthy)
        self.add("log", always_healthy)

    def add(self, name: str, check: Check, *endpoints: str) -> None:
        """Add a check to the given endpoints, or to all three. Raises ValueError for a repeated name."""
        for endpoint in endpoints or ENDPOINTS:
            if name in self._checks[endpoint]:
                raise ValueError(f"{endpoint} already has a check {name}")
            self._checks[endpoint][name] = check

    def served_paths(self) -> list[str]:
        """Returns all paths that `serve` handles."""
        found: list[str] = []
        for endpoint, checks in self._checks.items():
            found += [f"/{endpoint}", *(f"/{endpoint}/{name}" for name in checks)]
        return found

    def render_metrics(self) -> bytes:
        """Renders `/metrics/slis`, which reports the results of the health checks that clients triggered (KEP-3466)."""
        return self._metrics.render()

    async def is_ready(self) -> bool:
        return not any([await _run_health_check(check) for check in tuple(self._checks["readyz"].values())])

    async def serve(self, path: str, query: Query) -> HttpResponse | None:
        """Returns the response, or None if the path is not a health endpoint."""
        endpoint, slash, name = path.strip("/").partition("/")
        checks = self._checks.get(endpoint)
        if checks is None:
            return None
        if not slash:
            return await self._serve_all_checks(endpoint, checks, query)
        check = checks.get(name)
        if check is None:
            return None
        complaint = await _run_health_check(check)
        return (
            text_response(500, f"internal server error: {complaint}\n")
            if complaint
            else text_response(200, "ok")
        )

    async def _serve_all_checks(
        self, endpoint: str, checks: Mapping[str, Check], query: Query
    ) -> HttpResponse:
        excluded = dict.fromkeys(name for values in query.get("exclude", ()) for name in values.split(","))
        lines: list[str] = []
        failed: list[str] = []
        for name, check in tuple(checks.items()):
            if name in excluded:
                del excluded[name]
                lines.append(f"[+]{name} excluded: ok\n")
                continue
            complaint = await _run_health_check(check)
            self._last.get_or_create_series(name, endpoint).set(not complaint)
            self._runs.get_or_create_series(name, endpoint, "error" if complaint else "success").inc()
            if complaint:
                failed.append(f"{name}: {complaint}")
                lines.append(f"[-]{name} failed: reason withheld\n")
            else:
                lines.append(f"[+]{name} ok\n")
        if excluded:
            unknown = ", ".join(f'"{name}"' for name in excluded)
            lines.append(f"warn: some health checks cannot be excluded: no matches for {unknown}\n")
        if failed:
            self._log.info("health check failed", endpoint=endpoint, failed=failed)
            return text_response(500, f"{''.join(lines)}{endpoint} check failed\n")
        if "verbose" in query:
            return text_response(200, f"{''.join(lines)}{endpoint} check passed\n")
        return text_response(200, "ok")


def version_document(features: EnabledFeatureGates = LATEST) -> bytes:
    minor = features.version.partition(".")[2]
    document = {
        "major": KUBERNETES_MAJOR,
        "minor": minor,
        "emulationMajor": KUBERNETES_MAJOR,
        "emulationMinor": minor,
        "minCompatibilityMajor": KUBERNETES_MAJOR,
        "minCompatibilityMinor": str(int(minor) - 1),
        "gitVersion": features.git_version,
        "gitCommit": BUILD_INFO["git_commit"],
        "gitTreeState": BUILD_INFO["git_tree_state"],
        "buildDate": BUILD_INFO["build_date"],
        "goVersion": BUILD_INFO["go_version"],
        "compiler": BUILD_INFO["compiler"],
        "platform": BUILD_INFO["platform"],
    }
    return msgspec.json.encode(document)
