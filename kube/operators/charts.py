"""Adapts the operator's workload whenever it is written, so that a test can run ``helm upgrade`` on its chart."""

from collections.abc import Sequence
from typing import Any

from kube.api.types.apps_v1 import Deployment, StatefulSet
from kube.operators.deployment import (
    Json,
    WorkloadContainer,
    adapt_operator,
    add_readiness_gate,
    get_namespace,
)
from kube.sdk.controller import Operator
from kube.sdk.convert import from_dict, to_dict
from kube.sdk.webhooks.webhook import Webhook


def build_adapting_webhook(objects: Sequence[Json], found: WorkloadContainer) -> Operator:
    kind = Deployment if found.workload["kind"] == "Deployment" else StatefulSet

    def adapt(workload: Any, old: Any) -> Any:
        is_changed = old is None or old.spec != workload.spec
        if workload.metadata.name != found.workload["metadata"]["name"] or not is_changed:
            return workload
        tree = to_dict(workload)
        for container in tree["spec"]["template"]["spec"]["containers"]:
            if container["name"] == found.container["name"]:
                written = WorkloadContainer(tree, container)
                adapt_operator(objects, written, min(workload.spec.replicas, 1))
                add_readiness_gate(written)
        return from_dict(tree, kind)

    # A copy of the cluster has the configuration without the function.
    webhook = Webhook(
        kind,
        default=adapt,
        namespace_selector={"kubernetes.io/metadata.name": get_namespace(found.workload)},
        failure_policy="Ignore",
    )
    return Operator(webhooks=[webhook], name="kube-actors-operator")
