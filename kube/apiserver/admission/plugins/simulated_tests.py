"""Warns if a Helm test pod may land on a simulated node. Such a node does not run the containers, so the test
would pass without testing anything.

Kubernetes has no such plugin.
"""

from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.node_affinity import matches_node_selector_and_affinity
from kube.api.helpers.nodes import is_simulated
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.v1 import OwnerReference
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import CREATE, MAIN_RESOURCE_ONLY, CachedObjectReader, Stores

Unscripted = Callable[[Pod], Sequence[str]]
"""A function that returns a pod's images that have no simulated behavior and no host program."""

_TEST_HOOKS: Final = frozenset(("test", "test-success"))


class HelmTestSimulationWarningPlugin:
    name = "SimulatedTests"
    operations = CREATE
    resources = frozenset((("", "pods"), ("batch", "jobs")))
    subresources = MAIN_RESOURCE_ONLY

    def __init__(self, stores: Stores, unscripted: Unscripted) -> None:
        self._nodes = CachedObjectReader(stores["", "nodes"])
        self._unscripted = unscripted

    def validate(self, ctx: AdmissionContext) -> Coroutine[Any, Any, None] | None:
        hooks = ctx.object.metadata.annotations.get("helm.sh/hook")
        if not hooks or _TEST_HOOKS.isdisjoint(each.strip().lower() for each in hooks.split(",")):
            return None
        return self._warn_if_simulated(
            ctx, ctx.object if isinstance(ctx.object, Pod) else _pod_from_job(ctx.object)
        )

    async def _warn_if_simulated(self, ctx: AdmissionContext, pod: Pod) -> None:
        nodes, spec = await self._nodes.list(), pod.spec
        fitting = [
            each
            for each in nodes
            if spec.node_name in ("", each.metadata.name) and matches_node_selector_and_affinity(spec, each)
        ]
        simulated = sum(map(is_simulated, fitting))
        if (simulated or not nodes) and (images := self._unscripted(pod)):
            ctx.warn(
                f"the Helm test {ctx.object.metadata.name} {'gets' if 0 < simulated == len(fitting) else 'may get'} a simulated node, "
                f"which does not run {', '.join(images)}, so its result is meaningless. "
                "Give the pod a script, or start the cluster with --runtime auto"
            )


def _pod_from_job(job: Any) -> Pod:
    """Builds a pod like those that the Job will create, to look up the simulated behavior configured for them."""
    meta, template = job.metadata, job.spec.template
    owners = (OwnerReference(kind="Job", name=meta.name),)
    own = replace(template.metadata, name=f"{meta.name}-", namespace=meta.namespace, owner_references=owners)
    return Pod(metadata=own, spec=template.spec)
