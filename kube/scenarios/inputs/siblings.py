"""Makes the new pods of a copied cluster resemble their siblings. Does no I/O.

Mutating webhooks don't run in the copy. What they would add to a new pod shows in the difference between a
controller's pod template and the pods that it already has.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from statistics import median_low
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.apps_v1 import DaemonSet, ReplicaSet, StatefulSet
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Container, Pod, PodSpec, Probe, ReplicationController, TCPSocketAction
from kube.apimachinery.meta.accessor import controller_of, find_condition
from kube.apimachinery.time import to_seconds
from kube.cri.simulated.behaviour import PREFIX
from kube.kubelet.container import all_containers
from kube.kubelet.simulated.pod_rules import PodRule, build_simulation_annotations, iter_owner_names

_CONTROLLERS: Final = (DaemonSet, Job, ReplicaSet, ReplicationController, StatefulSet)
_RUN_TIME: Final = f"{PREFIX}run-time"
_STARTUP_KEYS: Final = (f"{PREFIX}readiness", f"{PREFIX}start", f"{PREFIX}image-pull")
_MAX_STARTUP_SECONDS: Final = 3600
"""A pod that turned Ready later than this has probably been Ready before. Its status shows only the last change."""


class _Sibling(NamedTuple):
    pod: Pod
    template: PodSpec
    is_current: bool
    """False if the pod was created from an earlier version of ``template``."""

    def rank(self) -> tuple[bool, str]:
        return self.is_current, self.pod.metadata.creation_timestamp or ""


class Siblings:
    """Holds the newest pod of each workload in a snapshot or dump."""

    def __init__(self, objects: Iterable[Any]) -> None:
        objects = list(objects)
        controllers = {obj.metadata.uid: obj for obj in objects if isinstance(obj, _CONTROLLERS)}
        self._newest: dict[tuple[str, str], _Sibling] = {}
        """The key is a namespace and the ``Kind/name`` of a direct or indirect owner."""
        self._run_times: dict[tuple[str, str], dict[str, str]] = {}
        startups: dict[tuple[str, str], list[int]] = defaultdict(list)
        for pod in objects:
            owner = controller_of(pod.metadata) if isinstance(pod, Pod) else None
            controller = controllers.get(owner.uid) if owner else None
            if controller is None or controller.spec.template is None:
                continue
            sibling = _Sibling(pod, controller.spec.template.spec, _has_current_template(pod, controller))
            for name in iter_owner_names(pod):
                key = pod.metadata.namespace, name
                self._newest[key] = max(self._newest.get(key, sibling), sibling, key=_Sibling.rank)
                # A CronJob's next Job should end as the earlier ones did. But a pod that replaces a running
                # one must not end sooner than that one would have, which is never.
                is_preferred = is_pod_terminal(pod) == name.startswith("CronJob/")
                if (times := _observe_run_times(pod)) and (is_preferred or key not in self._run_times):
                    self._run_times[key] = times
                if (seconds := _observe_startup(pod)) is not None:
                    startups[key].append(seconds)
        self._startups = {key: median_low(each) for key, each in startups.items()}
        self.longest_startup = max(self._startups.values(), default=0)

    def complete(self, pod: Pod, rules: Sequence[PodRule] = ()) -> Pod:
        """Returns a controller's new pod with what its siblings have beyond their template. It inherits their
        run time and their time to become ready, unless it has these from an annotation or from ``rules``.
        """
        keys = [(pod.metadata.namespace, name) for name in iter_owner_names(pod)]
        key = next((each for each in keys if each in self._newest), None)
        if key is None:
            return pod
        metadata = pod.metadata
        named = replace(pod, metadata=replace(metadata, name=metadata.name or metadata.generate_name))
        scripted = build_simulation_annotations(named, rules, None)
        if key in self._run_times and not any(each.startswith(_RUN_TIME) for each in scripted):
            metadata = replace(metadata, annotations={**metadata.annotations, **self._run_times[key]})
        spec = _complete_spec(pod.spec, self._newest[key])
        # Timestamps have whole seconds, so a difference of one may be no time at all.
        if self._startups.get(key, 0) > 1 and not any(each.startswith(_STARTUP_KEYS) for each in scripted):
            spec = _delay_readiness(spec, self._startups[key])
        return replace(pod, metadata=metadata, spec=spec)

    def injected(self, namespace: str) -> tuple[str, ...]:
        """Returns the names of the containers that pods of the namespace have, and their templates lack."""
        found = {
            container.name
            for (own, _), each in self._newest.items()
            if own == namespace and each.is_current
            for container in _exclude_by_name(all_containers(each.pod.spec), all_containers(each.template))
        }
        return tuple(sorted(found))


def _has_current_template(pod: Pod, controller: Any) -> bool:
    if isinstance(controller, StatefulSet):
        own, current = pod.metadata.labels.get("controller-revision-hash"), controller.status.update_revision
    else:
        own = pod.metadata.labels.get("pod-template-generation")
        current = controller.metadata.annotations.get("deprecated.daemonset.template.generation")
    return not own or not current or own == current


def _observe_startup(pod: Pod) -> int | None:
    """Returns the seconds from the pod's start, or its last restart, until it was Ready."""
    ready = find_condition(pod.status.conditions, "Ready")
    restarts = (
        each.state.running.started_at
        for each in pod.status.container_statuses
        if each.restart_count and each.state.running
    )
    start = max(filter(None, (pod.status.start_time, *restarts)), default=None)
    if start is None or ready is None or ready.status != "True" or not ready.last_transition_time:
        return None
    seconds = round(to_seconds(ready.last_transition_time) - to_seconds(start))
    return seconds if 0 <= seconds <= _MAX_STARTUP_SECONDS else None


def _delay_readiness(spec: PodSpec, seconds: int) -> PodSpec:
    """Postpones the first readiness probe, which is much cheaper than failing it until then."""
    first, *others = spec.containers
    probe = first.readiness_probe or Probe(tcp_socket=TCPSocketAction(port=1))
    probe = replace(probe, initial_delay_seconds=max(seconds, probe.initial_delay_seconds))
    return replace(spec, containers=(replace(first, readiness_probe=probe), *others))


def _observe_run_times(pod: Pod) -> dict[str, str]:
    """Returns run-time annotations for the containers that have succeeded, or that the import of a dump keeps
    running. Containers that crash give none, because their replacement may not.
    """
    times = {}
    for status in pod.status.container_statuses:
        key, ended = f"{_RUN_TIME}.{status.name}", status.state.terminated
        if pod.status.phase == "Succeeded" and ended and ended.started_at and ended.finished_at:
            if len(key.partition("/")[2]) <= 63:  # the limit for the name of an annotation
                times[key] = f"{max(0, round(to_seconds(ended.finished_at) - to_seconds(ended.started_at)))}s"
        else:
            annotations = pod.metadata.annotations
            times |= {each: "forever" for each in (key, _RUN_TIME) if annotations.get(each) == "forever"}
    return times


def _complete_spec(spec: PodSpec, sibling: _Sibling) -> PodSpec:
    actual, template = sibling.pod.spec, sibling.template
    known = (*all_containers(template), *all_containers(spec))
    injected = _exclude_by_name(actual.containers, known)
    injected_init = _exclude_by_name(actual.init_containers, known)
    mounted = {mount.name for each in (*injected, *injected_init) for mount in each.volume_mounts}
    volumes = _exclude_by_name([each for each in actual.volumes if each.name in mounted], spec.volumes)
    tolerations = [
        each for each in actual.tolerations if each not in (*template.tolerations, *spec.tolerations)
    ]
    selector = {
        key: value for key, value in actual.node_selector.items() if key not in template.node_selector
    }
    return replace(
        spec,
        containers=(*(_inherit_resources(each, sibling) for each in spec.containers), *injected),
        # Injected sidecars go first, because they keep their resources while later init containers run.
        init_containers=(
            *injected_init,
            *(_inherit_resources(each, sibling) for each in spec.init_containers),
        ),
        volumes=(*spec.volumes, *volumes),
        tolerations=(*spec.tolerations, *tolerations),
        node_selector={**selector, **spec.node_selector} if sibling.is_current else spec.node_selector,
    )


def _inherit_resources(container: Container, sibling: _Sibling) -> Container:
    """Gives the container its sibling's requests and limits, unless a rollout has changed them."""
    before, actual = (
        next((each.resources for each in all_containers(spec) if each.name == container.name), None)
        for spec in (sibling.template, sibling.pod.spec)
    )
    is_unchanged = sibling.is_current and actual is not None and container.resources == before
    return replace(container, resources=actual) if is_unchanged else container


def _exclude_by_name(items: Iterable[Any], known: Iterable[Any]) -> list[Any]:
    names = {each.name for each in known}
    return [each for each in items if each.name not in names]
