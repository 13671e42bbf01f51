"""The cluster and the namespace in which a run works."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field

from kube.bench.http.connection import ApiEndpoint

NAMESPACES = "/api/v1/namespaces"
RUN_LABEL = "bench.kube-actors.dev/run"
"""Marks the objects of a run. Nothing without it is ever deleted outside the run's own namespaces."""


@dataclass(frozen=True)
class RunTarget:
    """``pids`` are the cluster's processes, if they are known."""

    endpoint: ApiEndpoint
    namespace: str
    pids: tuple[int, ...] = ()
    guest_id: str = field(default="", kw_only=True)
    """The ID of a run in a namespace that is not its own. Other runs are named after their namespace."""
    admin: ApiEndpoint | None = field(default=None, kw_only=True)
    """The administrator of the command's own cluster."""

    @property
    def run_id(self) -> str:
        return self.guest_id or self.namespace

    @property
    def pods(self) -> str:
        return f"{NAMESPACES}/{self.namespace}/pods"

    @property
    def selector(self) -> str:
        return f"{RUN_LABEL}={self.run_id}"

    def create_namespace(self, labels: Mapping[str, str] | None = None) -> None:
        labels = {**(labels or {}), RUN_LABEL: self.run_id}
        self.endpoint.call("POST", NAMESPACES, {"metadata": {"name": self.namespace, "labels": labels}})
        self.create_default_account()

    def create_default_account(self) -> None:
        """Admission may require this service account before a controller has created it."""
        accounts = f"{NAMESPACES}/{self.namespace}/serviceaccounts"
        self.endpoint.call("POST", accounts, {"metadata": {"name": "default"}}, allowed=409)


def generate_run_id() -> str:
    return f"kube-bench-{secrets.token_hex(4)}"


def build_target(endpoint: ApiEndpoint, namespace: str | None, pids: tuple[int, ...] = ()) -> RunTarget:
    run_id = generate_run_id()
    return RunTarget(endpoint, namespace or run_id, pids, guest_id=run_id if namespace else "")


def describe_server(endpoint: ApiEndpoint, address: str) -> dict[str, str]:
    found = endpoint.call("GET", "/version", allowed=403)
    version = found.get("gitVersion") if isinstance(found, dict) else None
    return {"address": address, "version": version or "unknown"}
