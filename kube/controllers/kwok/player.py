"""Executes the steps of a KWOK Stage (a lifecycle rule). A step records an event, edits finalizers, or
patches, deletes or applies an object.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

import msgspec

from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ignoring_errors, is_already_exists
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.events import NORMAL
from kube.client.interface import Patch
from kube.client.typed import PATCH_TYPES
from kube.controllers.framework.interface import Environment
from kube.controllers.kwok.addresses import PodIPAllocator
from kube.controllers.kwok.lifecycle import (
    ObjectWithExpressionResults,
    apply_finalizer_changes,
    render_object,
    render_patch,
)
from kube.controllers.kwok.stage import StageApply, StagePatch, StageStep

VERSION: Final = "v0.8.0"
"""The version of KWOK whose Stages are known to work."""
OBJECT_FUNCTIONS: Final = (
    *("Now", "StartTime", "Version", "NodeConditions", "NodeName", "NodePort"),
    *("NodeIP", "NodeIPWith", "NodeIPsWith", "PodIP", "PodIPWith", "PodIPsWith"),
)
"""The template functions that depend on the cluster or on the object."""

_NODES: Final = ("", "v1", "nodes")
_PODS: Final = ("", "v1", "pods")
_CONDITIONS: Final = [
    {"type": type_, "status": status, "reason": reason, "message": message}
    for type_, status, reason, message in (
        ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
        ("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
        ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
        ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
        ("NetworkUnavailable", "False", "RouteCreated", "RouteController created a route"),
    )
]


class StageExecutor:
    def __init__(self, environment: Environment, of_node: Callable[[str], str]) -> None:
        """``of_node`` takes a node name, and returns the node's IP address or an empty string."""
        self._environment = environment
        self._client = environment.client
        self._resources = environment.client.resources
        self._get_node_ip = of_node
        self._started = time_from_unix_seconds(environment.now())
        listers = environment.listers
        self.addresses = PodIPAllocator(listers.lister(Node), listers.lister(Pod), of_node)

    async def execute_step(
        self, step: StageStep, gvr: tuple[str, str, str], obj: Any, subject: ObjectWithExpressionResults
    ) -> None:
        """Executes one step of a KWOK Stage on the object. Raises ApiError, or ValueError for an invalid template."""
        metadata, client = obj.metadata, self._client
        if step.event is not None:
            type_ = step.event.type or NORMAL
            self._environment.recorder.event(obj, type_, step.event.reason, step.event.message)
        if step.finalizers is not None:
            wanted = apply_finalizer_changes(step.finalizers, metadata.finalizers)
            if wanted != list(metadata.finalizers):
                body = {"metadata": {"finalizers": wanted or None}}
                await client.patch(gvr, metadata.name, body, type="merge", namespace=metadata.namespace)
        if step.delete:
            await client.delete(gvr, metadata.name, namespace=metadata.namespace, grace_period_seconds=0)
            return
        functions = self._build_template_functions(obj)
        if step.patch is not None:
            await self._patch_object(gvr, metadata, step.patch, render_patch(step.patch, subject, functions))
        if step.apply is not None:
            await self._apply_object(
                step.apply, render_object(step.apply.template, subject, functions), metadata
            )

    async def _patch_object(
        self, gvr: tuple[str, str, str], metadata: ObjectMeta, patch: StagePatch, body: Any
    ) -> None:
        type_ = patch.type or ("strategic" if gvr in (_NODES, _PODS) else "merge")
        await self._client.patch(
            gvr,
            metadata.name,
            Patch(PATCH_TYPES[type_], msgspec.json.encode(body)),
            namespace=metadata.namespace,
            subresource=patch.subresource,
        )

    async def _apply_object(self, apply: StageApply, body: Any, metadata: ObjectMeta) -> None:
        """As in KWOK, a new object needs only the permission to create it."""
        resource = isinstance(body, dict) and self._resources.by_api_version(
            str(body.get("apiVersion")), str(body.get("kind"))
        )
        if not resource:
            raise ValueError("template must include apiVersion and kind of a known resource")
        data = msgspec.json.encode(body)
        obj = resource.objects.decode(data)
        namespace = obj.metadata.namespace or metadata.namespace or None
        if not apply.subresource:
            with ignoring_errors(is_already_exists):
                await self._client.create(obj, namespace=namespace, field_manager="kwok")
                return
        type_ = apply.type or "apply"
        await self._client.patch(
            resource.gvr,
            obj.metadata.name,
            Patch(PATCH_TYPES[type_], data),
            namespace=namespace,
            subresource=apply.subresource,
            field_manager="kwok",
            force=type_ == "apply",
        )

    def _build_template_functions(self, obj: Any) -> dict[str, Callable[..., Any]]:
        metadata, of_pod = obj.metadata, self.addresses.get_pod_ip
        name = obj.spec.node_name if isinstance(obj, Pod) else metadata.name
        return {
            "Now": lambda: time_from_unix_seconds(self._environment.now()),
            "StartTime": lambda: self._started,
            "Version": lambda: VERSION,
            "NodeConditions": lambda: _CONDITIONS,
            "NodeName": lambda: name,
            "NodePort": lambda: None,
            "NodeIP": partial(self._get_node_ip, name),
            "NodeIPWith": self._get_node_ip,
            "NodeIPsWith": lambda node: [each for each in (self._get_node_ip(node),) if each],
            "PodIP": lambda: of_pod(
                name, obj.spec.host_network, metadata.uid, metadata.name, metadata.namespace
            ),
            "PodIPWith": of_pod,
            "PodIPsWith": lambda *pod: [each for each in (of_pod(*pod),) if each],
        }
