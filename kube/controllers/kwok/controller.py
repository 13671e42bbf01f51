"""Emulates KWOK, a tool that fakes nodes and pods. It simulates the nodes that have KWOK's annotation, and
any objects for which Stages (KWOK's lifecycle rules) are defined.

If there are no Stages for nodes or pods, an annotated node gets a simulated kubelet. Modelled on pkg/kwok in
kubernetes-sigs/kwok.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.nodes import get_node_addresses_of_type
from kube.api.resources import Resource
from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import micro_time_from_unix_seconds
from kube.client.cache.lister import Lister
from kube.client.cache.store import Indexer
from kube.client.events import WARNING, build_object_reference
from kube.client.keys import HasMetadata, meta_namespace_key
from kube.controllers.framework.interface import Environment, Result, Watch
from kube.controllers.garbagecollector.controller import filter_deletable_resources
from kube.controllers.kwok.expressions import CelEvaluator, evaluate_jq
from kube.controllers.kwok.lifecycle import ObjectWithExpressionResults, StageLifecycle, compute_stage_delay
from kube.controllers.kwok.player import StageExecutor
from kube.controllers.kwok.resource_usage import (
    CLUSTER_RESOURCE_USAGES,
    RESOURCE_USAGES,
    ResourceUsageEvaluator,
)
from kube.controllers.kwok.stage import RESOURCE, Stage
from kube.controllers.kwok.validation import read_stage
from kube.controllers.nodelifecycle.pods import BY_NODE, INDEX

MANAGED: Final = "kwok.x-k8s.io/node"
"""The annotation that makes this controller simulate a node, if its value is ``fake``."""
IGNORED: Final = ("kwok.x-k8s.io/status", "custom")
"""The annotation that marks nodes and pods whose status is written by another program."""
LEASE_SECONDS: Final = 40
RENEW_SECONDS: Final = 10.0
_NODES: Final = ("", "v1", "nodes")
_PODS: Final = ("", "v1", "pods")
_RELOAD_STAGES_KEY: Final = "stages"
"""The work queue key that reloads the Stages."""
_RELOAD_USAGES_KEY_PREFIX: Final = "usages "
"""The prefix of the work queue keys that reload all ResourceUsages or ClusterResourceUsages."""
_UNSUPPORTED_KEY_PREFIX: Final = "unused "
"""A work queue key with this prefix names an unsupported KWOK object. Processing the key warns about the object."""
_ALTERNATIVES: Final = frozendict(
    {
        "logs": "annotate the pods with sim.kube-actors.dev/logs",
        "clusterlogs": "annotate the pods with sim.kube-actors.dev/logs",
        "attaches": "annotate the pods with sim.kube-actors.dev/logs",
        "clusterattaches": "annotate the pods with sim.kube-actors.dev/logs",
        "execs": "annotate the pods with sim.kube-actors.dev/exec",
        "clusterexecs": "annotate the pods with sim.kube-actors.dev/exec",
        "portforwards": "start the cluster with --program IMAGE=HOST:PORT",
        "clusterportforwards": "start the cluster with --program IMAGE=HOST:PORT",
        "metrics": "nodes always serve /metrics/resource and /metrics/cadvisor",
    }
)
"""The suggested alternative for each unsupported KWOK resource, by plural name."""
_RENEW_LEASE_KEY_PREFIX: Final = "lease "
"""The prefix of the work queue keys that renew a node's Lease."""


_SLOW_STAGE_MESSAGE: Final = "the jq expressions take too long, so this Stage is disabled"


class SimulatedMachines(Protocol):
    """The simulated machines that back user-created nodes. All methods are idempotent."""

    async def start(self, node: Node) -> None:
        """Runs a simulated kubelet for the node."""

    async def serve_kubelet_api(self, node: Node, pods: Callable[[], Iterable[Pod]]) -> None:
        """Serves the kubelet API, such as pod logs, for a node that has no kubelet because KWOK Stages simulate it."""

    async def stop_machine(self, name: str) -> None:
        """Stops a node's simulated machine, after the node was deleted or taken over by another program."""

    def node_names(self) -> Iterable[str]:
        """Returns the names of the nodes that have a simulated machine."""

    def set_resource_usage_provider(self, usage: Callable[[Pod, Node, str], Mapping[str, float]]) -> None:
        """Sets the function that returns a container's usage per resource, in CPU cores and bytes."""

    def node_address(self, name: str) -> str:
        """Returns the IP address of a node that has no kubelet."""

    async def evaluate_jq(self, program: str, obj: bytes) -> Any:
        """Returns the first result of a jq program for a JSON object. Raises TimeoutError if it takes too long."""


class _ScheduledStage(Struct):
    """A KWOK Stage that will be applied to an object at the time ``due``. ``step`` is the index of the next
    step to run.
    """

    version: str
    stage: Stage
    due: float
    step: int = 0


def _queue_keys_for_unsupported_object(
    plural: str, old: HasMetadata | None, new: HasMetadata | None
) -> Iterable[str]:
    return (
        (f"{_UNSUPPORTED_KEY_PREFIX}{plural} {meta_namespace_key(new)}",)
        if old is None and new is not None
        else ()
    )


class KwokController:
    """Simulates objects as KWOK does. The work queue key of an object is ``GROUP/VERSION/PLURAL NAMESPACE/NAME``."""

    name = "kwok"
    workers = 16

    def __init__(self, environment: Environment, machines: SimulatedMachines | None = None) -> None:
        self._environment = environment
        self._client = environment.client
        self._resources = environment.client.resources
        self._machines = machines
        self._conditions = CelEvaluator(environment.now, environment.rng)
        self._lifecycles: dict[tuple[str, str, str], StageLifecycle] = {}
        self._has_read_stages = False
        self._awaited_kinds: set[tuple[str, str]] = set()
        """The kinds that have Stages, but no CRD yet."""
        self._plans: dict[str, _ScheduledStage] = {}
        self._nodes = environment.listers.lister(Node)
        self._pods = environment.listers.lister(Pod)
        self._leased: set[str] = set()
        """The nodes whose Leases this controller renews."""
        self._player = StageExecutor(environment, self._node_address)
        self._usages = ResourceUsageEvaluator(environment.now, environment.rng)

    def _node_address(self, name: str) -> str:
        node = self._nodes.get_by_key(name)
        if node is not None and (known := get_node_addresses_of_type(node, "InternalIP")):
            return known[0]
        return "" if self._machines is None else self._machines.node_address(name)

    # Mapping changes to keys

    def watches(self) -> Sequence[Watch[Any]]:
        resources = filter_deletable_resources(self._resources.list_storage_version_resources())
        return [
            Watch(
                resource.gvr, self._make_watch_event_handler(resource), INDEX if resource.gvr == _PODS else {}
            )
            for resource in resources
            if resource.group != RESOURCE[0]
        ]

    def startup_reconcile_keys(self) -> Iterable[str]:
        """Returns the keys of all nodes that have a simulated machine. Checking them at startup finds nodes
        that were deleted while the controller was down.
        """
        if self._machines is None:
            return []
        return [f"{_queue_key_prefix(_NODES)}{name}" for name in self._machines.node_names()]

    def watch_of(self, resource: Resource) -> Watch[Any] | None:
        """Returns the watch for a kind that was defined after startup, such as KWOK's Stage."""
        if resource.gvr == RESOURCE:
            return Watch(resource.gvr, lambda _old, _new: (_RELOAD_STAGES_KEY,))
        if resource.group == RESOURCE[0] and resource.plural in (RESOURCE_USAGES, CLUSTER_RESOURCE_USAGES):
            return Watch(resource.gvr, lambda _old, _new: (f"{_RELOAD_USAGES_KEY_PREFIX}{resource.plural}",))
        if resource.group == RESOURCE[0] and resource.plural in _ALTERNATIVES:
            return Watch(resource.gvr, partial(_queue_keys_for_unsupported_object, resource.plural))
        return next(
            (
                Watch(each.gvr, self._make_watch_event_handler(each))
                for each in filter_deletable_resources((resource,))
            ),
            None,
        )

    def _make_watch_event_handler(self, resource: Resource) -> Callable[[Any, Any], Iterable[str]]:
        gvr, prefix = resource.gvr, _queue_key_prefix(resource.gvr)

        def keys_for_change(old: HasMetadata | None, new: HasMetadata | None) -> Iterable[str]:
            obj = old if new is None else new
            assert obj is not None
            if self._awaited_kinds and (resource.api_version, resource.kind) in self._awaited_kinds:
                return (_RELOAD_STAGES_KEY,)
            if gvr in self._lifecycles or (
                gvr == _NODES and (_has_kwok_annotation(old) or _has_kwok_annotation(new))
            ):
                return (f"{prefix}{meta_namespace_key(obj)}",)
            return ()

        return keys_for_change

    # Reconciling

    async def reconcile(self, key: str) -> Result:
        if key == _RELOAD_STAGES_KEY:
            return self._reload_stages()
        if key.startswith(_RELOAD_USAGES_KEY_PREFIX):
            return self._reload_resource_usages(key.removeprefix(_RELOAD_USAGES_KEY_PREFIX))
        if key.startswith(_UNSUPPORTED_KEY_PREFIX):
            return self._warn_unsupported_object(*key.removeprefix(_UNSUPPORTED_KEY_PREFIX).split(" "))
        if key.startswith(_RENEW_LEASE_KEY_PREFIX):
            return await self._renew_node_lease(key.removeprefix(_RENEW_LEASE_KEY_PREFIX))
        resource, _, name = key.partition(" ")
        group, version, plural = resource.split("/")
        gvr = (group, version, plural)
        obj = self._get_lister(gvr).get_by_key(name)
        if obj is None:
            self._plans.pop(key, None)
            if gvr == _NODES and self._machines is not None:
                await self._machines.stop_machine(name)
            if gvr == _PODS:
                self._player.addresses.release_pod_ip(name)
            return Result()
        if gvr == _NODES and not await self._start_simulating_node(obj):
            return Result()
        if gvr == _PODS and not self._is_simulated_node(self._nodes.get_by_key(obj.spec.node_name)):
            return Result()
        lifecycle = self._lifecycles.get(gvr)
        if lifecycle is None or obj.metadata.annotations.get(IGNORED[0]) == IGNORED[1]:
            return Result()
        return await self._run_next_kwok_stage(key, gvr, obj, lifecycle)

    @staticmethod
    def _is_simulated_node(node: Node | None) -> bool:
        return (
            node is not None
            and node.metadata.annotations.get(MANAGED) == "fake"
            # Fake heartbeats would hide a failure of the real kubelet.
            and not _is_registered_by_kubelet(node)
        )

    async def _start_simulating_node(self, node: Node) -> bool:
        """Starts simulating the node, with either KWOK Stages or a simulated kubelet. Returns True if Stages
        are used, in which case this controller also renews the node's Lease.
        """
        name, machines = node.metadata.name, self._machines
        if not self._is_simulated_node(node):
            if node.metadata.annotations.get(MANAGED) == "fake":
                why = f"{MANAGED} has no effect on a Node that a kubelet has registered: create another Node"
                self._environment.recorder.event(node, WARNING, "NoEffect", why)
            if machines is not None:
                await machines.stop_machine(name)
            return False
        if not self._has_node_or_pod_stages:
            if machines is not None and not await self._has_unloaded_stages():
                await machines.start(node)
            return False
        if machines is not None:
            await machines.serve_kubelet_api(node, partial(self._pods.by_index, BY_NODE, name))
        if name not in self._leased:
            self._leased.add(name)
            self._environment.enqueue_after(f"{_RENEW_LEASE_KEY_PREFIX}{name}", 0)
        return True

    @property
    def _has_node_or_pod_stages(self) -> bool:
        return _NODES in self._lifecycles or _PODS in self._lifecycles

    async def _has_unloaded_stages(self) -> bool:
        """Returns whether there are Stages that have not been loaded yet."""
        if not self._has_read_stages:
            is_defined = self._resources.get(*RESOURCE) is not None
            found = (await self._client.list(RESOURCE, limit=1)).items if is_defined else ()
            self._has_read_stages |= not found
        return not self._has_read_stages

    async def _renew_node_lease(self, name: str) -> Result:
        """Renews the Lease of a node that is simulated by KWOK Stages."""
        node, now = self._nodes.get_by_key(name), micro_time_from_unix_seconds(self._environment.now())
        if node is None or not self._is_simulated_node(node) or not self._has_node_or_pod_stages:
            self._leased.discard(name)
            return Result()
        try:
            lease = await self._client.get(Lease, name, namespace="kube-node-lease")
        except ApiError as error:
            if not is_not_found(error):
                raise
            owner = OwnerReference(api_version="v1", kind="Node", name=name, uid=node.metadata.uid)
            metadata = ObjectMeta(name=name, namespace="kube-node-lease", owner_references=(owner,))
            spec = LeaseSpec(holder_identity=name, lease_duration_seconds=LEASE_SECONDS, renew_time=now)
            await self._client.create(Lease(metadata=metadata, spec=spec))
        else:
            await self._client.update(replace(lease, spec=replace(lease.spec, renew_time=now)))
        return Result(RENEW_SECONDS)

    def _reload_stages(self) -> Result:
        """Groups the Stages by target kind, and requeues all objects of those kinds."""
        self._has_read_stages = True
        self._awaited_kinds.clear()
        found: defaultdict[tuple[str, str, str], list[Stage]] = defaultdict(list)
        for obj in self._get_lister(RESOURCE).list():
            try:
                stage = read_stage(obj)
            except ValueError as error:
                self._environment.recorder.event(obj, WARNING, "InvalidStage", str(error))
                continue
            target = stage.spec.resource_ref
            resource = self._resources.by_api_version(target.api_group, target.kind)
            if resource is None:
                self._awaited_kinds.add((target.api_group, target.kind))
                kind = f"{target.api_group} {target.kind}"
                self._environment.recorder.event(obj, WARNING, "InvalidStage", f"there is no kind {kind}")
            else:
                found[resource.gvr].append(stage)
        # Use a dict as an ordered set, to keep the order deterministic.
        affected = dict.fromkeys((*found, *self._lifecycles, _NODES))
        self._lifecycles = {gvr: StageLifecycle(stages, self._conditions) for gvr, stages in found.items()}
        self._plans.clear()
        for gvr in affected:
            self._requeue_all_of_resource(gvr)
        return Result()

    def _warn_unsupported_object(self, plural: str, name: str) -> Result:
        """Records a warning event that the object has no effect, and suggests an alternative."""
        obj = self._get_lister((*RESOURCE[:2], plural)).get_by_key(name)
        if obj is not None:
            why = f"objects of this kind have no effect here: {_ALTERNATIVES[plural]}"
            self._environment.recorder.event(obj, WARNING, "NoEffect", why)
        return Result()

    def _reload_resource_usages(self, plural: str) -> Result:
        found = self._get_lister((*RESOURCE[:2], plural)).list()
        for obj, mistake in self._usages.replace_rules(plural, found):
            self._environment.recorder.event(obj, WARNING, "InvalidUsage", mistake)
        if self._machines is not None:
            self._machines.set_resource_usage_provider(self._usages.container_usage)
        return Result()

    def _get_lister(self, gvr: tuple[str, str, str]) -> Lister[Any]:
        """Returns the lister for a resource, or an empty lister if its CRD was deleted. Events for the
        resource's objects can still arrive after that deletion.
        """
        if self._environment.client.resources.get(*gvr) is None:
            return Indexer()
        return self._environment.listers.lister(gvr)

    def _requeue_all_of_resource(self, gvr: tuple[str, str, str]) -> None:
        for each in self._get_lister(gvr).list():
            self._environment.enqueue_after(f"{_queue_key_prefix(gvr)}{meta_namespace_key(each)}", 0)

    async def _evaluate_stage_jq_expressions(
        self, obj: HasMetadata, lifecycle: StageLifecycle
    ) -> ObjectWithExpressionResults:
        """Evaluates the lifecycle's jq expressions for the object. Raises TimeoutError if they take too long."""
        encoded, queries = encode(obj), lifecycle.queries
        if self._machines is None:
            found = evaluate_jq(queries.program, encoded)
        else:
            found = await self._machines.evaluate_jq(queries.program, encoded)
        return ObjectWithExpressionResults(encoded, queries.results_by_expression(found), self._conditions)

    async def _disable_slow_stages(
        self, gvr: tuple[str, str, str], obj: HasMetadata, lifecycle: StageLifecycle
    ) -> None:
        """Disables the Stages whose jq expressions take too long for this object."""
        if self._lifecycles.get(gvr) is not lifecycle:
            return  # a concurrent reconcile has already replaced this resource's KWOK Stages
        none = self._lifecycles[gvr] = StageLifecycle((), self._conditions)
        good = []
        for stage in lifecycle.stages:
            try:
                await self._evaluate_stage_jq_expressions(obj, StageLifecycle([stage], self._conditions))
            except TimeoutError:
                about = self._get_lister(RESOURCE).get_by_key(stage.name)
                if about is not None:
                    self._environment.recorder.event(about, WARNING, "InvalidStage", _SLOW_STAGE_MESSAGE)
            else:
                good.append(stage)
        if self._lifecycles.get(gvr) is none:
            self._lifecycles[gvr] = StageLifecycle(good, self._conditions)
            self._requeue_all_of_resource(gvr)

    async def _run_next_kwok_stage(
        self, key: str, gvr: tuple[str, str, str], obj: HasMetadata, lifecycle: StageLifecycle
    ) -> Result:
        """Selects the next Stage for each new version of an object, and runs it when it is due."""
        now, rng = self._environment.now(), self._environment.rng
        plan, version = self._plans.get(key), obj.metadata.resource_version
        if plan is not None and plan.version != version:
            plan = None
        if plan is not None and plan.due > now:
            return Result(plan.due - now)
        try:
            subject = await self._evaluate_stage_jq_expressions(obj, lifecycle)
        except TimeoutError:
            await self._disable_slow_stages(gvr, obj, lifecycle)
            return Result()
        if self._lifecycles.get(gvr) is not lifecycle:
            return Result()  # the Stages were reloaded, which requeues every object
        if plan is None:
            stage = lifecycle.select_stage(subject, rng)
            if stage is None:
                self._plans.pop(key, None)
                return Result()
            plan = self._plans[key] = _ScheduledStage(
                version, stage, now + compute_stage_delay(stage, subject, now, rng)
            )
            if plan.due > now:
                return Result(plan.due - now)
        steps = plan.stage.spec.all_steps
        while plan.step < len(steps):
            try:
                await self._player.execute_step(steps[plan.step], gvr, obj, subject)
            except ValueError as error:  # an invalid template or rendered output
                about = build_object_reference(obj)
                message = f"Stage {plan.stage.name}: {error}"
                self._environment.recorder.event(about, WARNING, "InvalidStage", message)
                return Result()
            except ApiError as error:
                if not is_not_found(error):
                    raise
                return Result()
            plan.step += 1
        return Result()


def _is_registered_by_kubelet(node: Node) -> bool:
    """Returns whether a kubelet created the Node, according to its managedFields."""
    return any(
        entry.manager == "kubelet"
        # An entry older than the Node was copied from another Node.
        and (entry.time or "") >= (node.metadata.creation_timestamp or "")
        and b'"f:annotations":{".":' in bytes(entry.fields_v1 or b"")
        for entry in node.metadata.managed_fields
    )


def _has_kwok_annotation(node: HasMetadata | None) -> bool:
    return node is not None and MANAGED in node.metadata.annotations


def _queue_key_prefix(gvr: tuple[str, str, str]) -> str:
    return f"{'/'.join(gvr)} "
