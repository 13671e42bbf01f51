"""The cluster and the namespace in which a run works."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field

from kube.bench.http.connection import Endpoint
from kube.bench.reporting.report import Report

NAMESPACES = "/api/v1/namespaces"
RUN_LABEL = "bench.kube-actors.dev/run"
"""Marks the objects of a run. Nothing without it is ever deleted outside the run's own namespaces."""


@dataclass(frozen=True)
class RunTarget:
    """``pids`` are the cluster's processes, if they are known."""

    endpoint: Endpoint
    run_id: str
    pids: tuple[int, ...] = ()
    existing_namespace: str | None = field(default=None, kw_only=True)

    @property
    def namespace(self) -> str:
        return self.existing_namespace or self.run_id

    @property
    def pods(self) -> str:
        return f"{NAMESPACES}/{self.namespace}/pods"

    @property
    def selector(self) -> str:
        return f"{RUN_LABEL}={self.run_id}"

    def create_namespace(self, labels: Mapping[str, str] | None = None) -> None:
        """Also creates the default service account, which admission may require before a controller has created it."""
        self.endpoint.call("POST", NAMESPACES, {"metadata": {"name": self.namespace, "labels": labels or {}}})
        accounts = f"{NAMESPACES}/{self.namespace}/serviceaccounts"
        self.endpoint.call("POST", accounts, {"metadata": {"name": "default"}}, allowed=409)


def generate_run_id() -> str:
    return f"kube-bench-{secrets.token_hex(4)}"


def record_server(report: Report, endpoint: Endpoint, address: str) -> None:
    found = endpoint.call("GET", "/version", allowed=403)
    version = found.get("gitVersion") if isinstance(found, dict) else None
    report.result.server = {"address": address, "version": version or "unknown"}
