"""Manifests for scenarios, and a function that runs one."""

import json
from pathlib import Path
from typing import Any

import yaml

from kube.scenarios.result import Availability, ScenarioResult
from kube.scenarios.run import simulate

EXAMPLES = Path(__file__).parents[2] / "examples"
DUMP = EXAMPLES / "what-if" / "cluster.json"
"""Six nodes with 4 CPUs in three zones, with the Deployments shop and api, the StatefulSet db and a DaemonSet."""


def pod_spec(cpu: str = "1", delay: int = 0, **more: Any) -> dict[str, Any]:
    probe = {"readinessProbe": {"tcpSocket": {"port": 80}, "initialDelaySeconds": delay}} if delay else {}
    return {
        "containers": [{"name": "main", "image": "web", "resources": {"requests": {"cpu": cpu}}, **probe}],
        **more,
    }


def workload(name: str, replicas: int | None = 1, kind: str = "Deployment", **spec: Any) -> dict[str, Any]:
    template = {"metadata": {"labels": {"app": name}}, "spec": pod_spec(**spec)}
    size = {} if replicas is None else {"replicas": replicas}
    body = {**size, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": body}


def budget(name: str, app: str, **spec: Any) -> dict[str, Any]:
    body = {**spec, "selector": {"matchLabels": {"app": app}}}
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name},
        "spec": body,
    }


def write(folder: Path, *objects: dict[str, Any], **fields: Any) -> Path:
    """A scenario whose workload ``app`` has the objects. ``origin`` stands for ``from``."""
    tree = {
        "duration": "3m",
        **({"workloads": [{"name": "app", "manifest": objects}]} if objects else {}),
        **fields,
    }
    if "origin" in tree:
        tree["from"] = str(tree.pop("origin"))
    else:
        tree.setdefault("nodes", [{"count": 2, "capacity": {"cpu": 4}, "zones": ["a", "b"]}])
    path = folder / "s.yaml"
    path.write_text(yaml.safe_dump(json.loads(json.dumps(tree)), sort_keys=False))
    return path


def play(folder: Path, *objects: dict[str, Any], **fields: Any) -> ScenarioResult:
    return simulate(write(folder, *objects, **fields))


def of(result: ScenarioResult, name: str) -> Availability:
    (found,) = (each for each in result.availability if each.name == name)
    return found
