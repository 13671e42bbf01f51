"""Loads a scenario and the files that it references, so that all errors in them are reported before a cluster
starts.
"""

import os
import re
from collections.abc import Callable, Mapping, Sequence
from itertools import filterfalse
from math import inf
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kube.api.resources import ResourceTable, build_builtin_resource_table
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.core_v1 import Node
from kube.apimachinery import config_files
from kube.apimachinery.config_files import ConfigFileError, ConfigurationError
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.quantity import NANO, Quantity, parse_quantity
from kube.base import text as texts
from kube.cluster.config import default_node_config
from kube.kubelet.config import KubeletConfig
from kube.kubelet.simulated.node_failures import NodeFailure
from kube.kubelet.simulated.node_templates import model_groups_on_adopted_nodes
from kube.scenarios.inputs import reader, trace
from kube.scenarios.inputs.arrivals import TracePodBatch
from kube.scenarios.inputs.definition import Manifest, Scenario
from kube.scenarios.inputs.manifest_files import read_manifests
from kube.scenarios.inputs.manifests import DEFAULT_TASK_POD, prepare_workload_objects
from kube.scenarios.inputs.omissions import format_note_listing_names
from kube.scenarios.inputs.origin import SourceCluster, register_crd_resources
from kube.scenarios.inputs.shared_load import TimeSeries
from kube.scenarios.measuring.availability import is_long_running_workload
from kube.scenarios.names import find_object_by_reference, format_reference, object_reference
from kube.scheduler.config.load import load_scheduler_config as load_configuration
from kube.scheduler.framework.profile import DEFAULT_SCHEDULER_NAME
from kube.snapshots.snapshot import Snapshot, SnapshotError

_CPU_QUANTITY_PATTERN: Final = re.compile(r"[0-9]{1,9}(\.[0-9]+)?m?")
_FILE_PATH_PATTERN: Final = re.compile(r"/|\.[A-Za-z]\w*$")


class LoadedScenario(Struct, frozen=True, kw_only=True):
    """A scenario and the content of its files."""

    path: Path
    text: str
    scenario: Scenario
    origin: SourceCluster | None = None
    table: ResourceTable = msgspec.field(default_factory=build_builtin_resource_table)
    """The built-in resources plus the custom resources defined in the cluster dump and the manifests."""
    objects: Mapping[str, tuple[Any, ...]] = {}
    tasks: Mapping[str, tuple[TracePodBatch, ...]] = {}
    """The rows of each workload's CSV trace, by workload name."""
    applied: Mapping[int, tuple[tuple[Mapping[str, Any], Any], ...]] = {}
    """Maps each step's index to the objects it applies, as (raw dict, typed object) pairs."""
    targets: Mapping[int, Any] = {}
    """Maps each step's index to the object that it scales or deletes."""
    loads: Mapping[str, TimeSeries] = {}
    expected: tuple[str, ...] = ()
    """What each of the scenario's expectations applies to: an object reference, a workload's name, or "" for
    all workloads.
    """
    scheduler: Path | Mapping[str, Any] | None = None
    """The validated KubeSchedulerConfiguration, or the path of its file."""
    profiles: tuple[str, ...] = (DEFAULT_SCHEDULER_NAME,)
    has_extenders: bool = False
    warnings: tuple[str, ...] = ()
    """Warnings about input that the simulation ignores or has to guess."""
    notes: tuple[str, ...] = ()
    """Notes on the objects that the simulation omits."""

    variant: str = ""
    """A label that distinguishes runs of the same scenario."""

    @property
    def name(self) -> str:
        return f"{self.path.stem}, {self.variant}" if self.variant else self.path.stem

    @property
    def changes_only_nodes(self) -> bool:
        """Whether the workloads are those of a dump, and nothing changes their templates or sizes."""
        scenario = self.scenario
        is_dump = self.origin is not None and self.origin.is_dump
        return (
            is_dump
            and not (scenario.workloads or scenario.load)
            and all(step.nodes for step in scenario.steps)
        )

    def initial_kubelet_configs(self) -> tuple[KubeletConfig, ...]:
        """Returns the kubelet configurations of the nodes that are running at the start."""
        return *(self.origin.kubelet_configs if self.origin else ()), *self.scenario.node_configs(
            default_node_config
        )

    def resolve_node_failures(self, machine: KubeletConfig) -> list[NodeFailure]:
        """Returns the scenario's node failures, each with ``node`` set to this node's name if it matches, or
        else to "".

        A node from a cluster dump is matched by the labels of its Node object.
        """
        name = machine.node_name
        node = self.origin and self.origin.stored.get(
            f"{self.table.resolve('nodes')[0].prefix()}{name}".encode()
        )
        labels = node.metadata.labels if node else machine.labels
        return [
            replace(each, node=name if each.matches_node(name, labels) else "", zone="", labels={})
            for each in self.scenario.failures
        ]

    def created_objects(self) -> list[Any]:
        """Returns the objects that the scenario's workloads and steps create."""
        applied = [obj for pairs in self.applied.values() for _, obj in pairs]
        return [*(obj for objects in self.objects.values() for obj in objects), *applied]

    def list_changed_objects(self) -> dict[str, float]:
        """Returns the time of the last step that applies or scales each object."""
        changed = {}
        for index, step in sorted(enumerate(self.scenario.steps), key=lambda item: item[1].at):
            objects = [self.targets[index]] if step.scale else [obj for _, obj in self.applied.get(index, ())]
            changed.update({object_reference(obj): float(step.at) for obj in objects})
        return changed

    def all_objects(self) -> list[Any]:
        """Returns the objects of the cluster dump and those that the scenario creates."""
        return [*(self.origin.stored.values() if self.origin else ()), *self.created_objects()]

    def without_objects(self, unwanted: Callable[[Any], bool], why: str) -> LoadedScenario:
        """Returns a copy of the scenario without the unwanted objects. The copy gets a note with the reason
        (``why``) and the objects' names.
        """
        names = [object_reference(obj) for obj in self.all_objects() if unwanted(obj)]
        if not names:
            return self
        return replace(
            self,
            origin=self.origin and self.origin.without_objects(unwanted),
            objects={name: tuple(filterfalse(unwanted, objects)) for name, objects in self.objects.items()},
            applied={
                index: tuple(pair for pair in pairs if not unwanted(pair[1]))
                for index, pairs in self.applied.items()
            },
            notes=(*self.notes, *format_note_listing_names(why, names)),
        )

    def with_scheduler(self, file: Path) -> LoadedScenario:
        """Returns a copy of the scenario that uses the KubeSchedulerConfiguration in ``file``. Raises
        ConfigFileError.
        """
        try:
            found = load_configuration(file.read_bytes(), name=str(file))
        except OSError as error:
            raise ConfigFileError(str(file), 0, "", f"cannot read it: {error.strerror}") from None
        return replace(
            self,
            scheduler=file,
            profiles=tuple(each.scheduler_name for each in found.profiles),
            has_extenders=bool(found.extenders),
            variant=file.stem,
            warnings=(*self.warnings, *found.warnings),
        )

    def build_field_error(self, steps: config_files.Path, why: str) -> ConfigFileError:
        """Builds an error that points at a field of the scenario file, for problems found after parsing."""
        return config_files.build_error_at_field_path(self.text.encode(), str(self.path), steps, why)


def load_scenario(path: str | os.PathLike[str]) -> LoadedScenario:
    """Loads a scenario file. Raises ConfigFileError if it is unreadable or invalid."""
    path = Path(path)
    try:
        data = path.read_bytes()
    except OSError as error:
        raise ConfigFileError(str(path), 0, "", f"cannot read it: {error.strerror}") from None
    return load_scenario_from_bytes(data, path)


def load_scenario_from_bytes(data: bytes, path: Path, origin: SourceCluster | None = None) -> LoadedScenario:
    """Loads a scenario from its file content. ``origin`` is the cluster dump that ``from`` refers to, if it
    is already loaded. Raises ConfigFileError.
    """
    scenario = reader.read(data, str(path))
    loaded = LoadedScenario(
        path=path, text=texts.decode_and_normalize_text(data), scenario=scenario, origin=origin
    )
    for part in (
        _load_source_cluster,
        _load_manifests,
        _load_traces,
        _resolve_scenario_object_references,
        _load_cpu_usage,
        _load_scheduler_config,
    ):
        loaded = part(loaded)
    return loaded


def _load_source_cluster(loaded: LoadedScenario) -> LoadedScenario:
    scenario = loaded.scenario
    if not scenario.origin:
        return loaded
    file = loaded.path.parent / Path(scenario.origin).expanduser()
    try:
        origin = loaded.origin or SourceCluster.from_snapshot(Snapshot.load(file))
    except OSError as error:
        raise loaded.build_field_error(("from",), f"cannot read {file}: {error.strerror}") from None
    except SnapshotError as error:
        raise loaded.build_field_error(("from",), str(error)) from None
    nodes = {node.metadata.name: node.metadata.labels for node in origin.objects_of_kind(Node)}
    for index, group in enumerate(scenario.nodes):
        if taken := [
            each.node_name
            for each in group.initial_node_configs(0, default_node_config)
            if each.node_name in nodes
        ]:
            why = f"{scenario.origin} has a node {taken[0]} already: give the group another name"
            raise loaded.build_field_error(("nodes", index, "name"), why)
        if group.adopt and not any(group.adopt.items() <= labels.items() for labels in nodes.values()):
            raise loaded.build_field_error(
                ("nodes", index, "adopt"), f"no node of {scenario.origin} has these labels"
            )
    register_crd_resources(loaded.table, origin.stored.values())
    groups = model_groups_on_adopted_nodes(scenario.nodes, origin.objects_of_kind(Node))
    return replace(loaded, scenario=replace(scenario, nodes=groups), origin=origin, notes=origin.notes)


def _load_manifests(loaded: LoadedScenario) -> LoadedScenario:
    scenario = loaded.scenario
    manifests: dict[config_files.Path, Manifest] = {
        ("workloads", index, "manifest"): each.manifest
        for index, each in enumerate(scenario.workloads)
        if each.manifest is not msgspec.UNSET
    }
    manifests |= {
        ("steps", index, "apply"): each.apply
        for index, each in enumerate(scenario.steps)
        if each.apply is not None
    }
    found, undefined = read_manifests(manifests, loaded.path.parent, loaded.table, loaded.build_field_error)
    objects = {
        each.name: prepare_workload_objects(
            [obj for _, obj in found.get(("workloads", index, "manifest"), [({}, DEFAULT_TASK_POD)])],
            each.name,
        )
        for index, each in enumerate(scenario.workloads)
    }
    applied = {int(place[1]): pairs for place, pairs in found.items() if place[0] == "steps"}
    notes = (
        *loaded.notes,
        *format_note_listing_names("Left out, because the scenario has no CRD for these kinds", undefined),
    )
    return replace(loaded, objects=objects, applied=applied, notes=notes)


def _load_traces(loaded: LoadedScenario) -> LoadedScenario:
    tasks, warnings = {}, list(loaded.warnings)
    for index, workload in enumerate(loaded.scenario.workloads):
        if (arrivals := workload.arrivals) is not None and arrivals.trace:
            place = ("workloads", index, "arrivals", "trace")
            found = _load_trace_csv(loaded, arrivals.trace, place, trace.read, arrivals.begin)
            tasks[workload.name] = found.tasks
            if workload.manifest is msgspec.UNSET and any(each.duration is not None for each in found.tasks):
                tasks[workload.name] = tuple(
                    replace(each, duration=inf) if each.duration is None else each for each in found.tasks
                )
            warnings += found.warnings
    return replace(loaded, tasks=tasks, warnings=tuple(warnings))


def _load_trace_csv(
    loaded: LoadedScenario,
    name: str,
    place: config_files.Path,
    read: Callable[[bytes, str], trace.WorkloadTrace],
    begin: float,
) -> trace.WorkloadTrace:
    """Reads a trace or time series whose times are relative to ``begin``."""
    file = loaded.path.parent / name
    found = read(_read_referenced_file(loaded, file, place), str(file))
    late = sum([task.at >= loaded.scenario.duration - begin for task in found.tasks])
    what = f"{late:,} of {len(found.tasks):,} rows come after the end of the simulation"
    if late == len(found.tasks):
        raise loaded.build_field_error(place, what)
    return replace(found, warnings=(*found.warnings, f"{file}: {what}")) if late else found


def _find_object_by_reference(
    loaded: LoadedScenario, text: str, place: config_files.Path, what: str, fits: Callable[[Any], bool]
) -> Any:
    """Returns the object that a scenario field refers to. ``text`` is an object reference, or the name of a
    scenario workload with exactly one matching object.
    """
    workloads = {
        each.name: list(filter(fits, loaded.objects[each.name]))
        for each in loaded.scenario.workloads
        if each.arrivals is None
    }
    if len(own := workloads.get(text, [])) == 1:
        return own[0]
    applied = [obj for pairs in loaded.applied.values() for _, obj in pairs]
    others = filter(fits, (*(loaded.origin.stored.values() if loaded.origin else ()), *applied))
    candidates = [*others, *(obj for objects in workloads.values() for obj in objects)]
    try:
        return find_object_by_reference(
            text, candidates, loaded.table, what, [name for name, each in workloads.items() if len(each) == 1]
        )
    except LookupError as error:
        raise loaded.build_field_error(place, str(error)) from None


def _resolve_scenario_object_references(loaded: LoadedScenario) -> LoadedScenario:
    """Returns the scenario with the object references in its steps and expectations resolved."""
    nodes = [
        (obj.metadata.name, obj.metadata.labels) for obj in loaded.all_objects() if isinstance(obj, Node)
    ]
    for place, why in loaded.scenario.find_unmatched_selectors(nodes):
        raise loaded.build_field_error(place, why)

    def is_scalable(obj: Any) -> bool:
        resource = loaded.table.by_api_version(obj.api_version, obj.kind)
        return (
            resource is not None
            and resource.subresource("scale") is not None
            and controller_of(obj.metadata) is None
        )

    targets = {}
    for index, step in enumerate(loaded.scenario.steps):
        if step.scale:
            targets[index] = _find_object_by_reference(
                loaded, step.scale, ("steps", index, "scale"), "scalable workload", is_scalable
            )
        elif step.delete:
            targets[index] = _find_object_by_reference(
                loaded, step.delete, ("steps", index, "delete"), "object", lambda _: True
            )
    whole = [name for name, objects in loaded.objects.items() if any(map(is_long_running_workload, objects))]
    expected = [
        each.workload
        if each.workload in ("", *whole)
        else object_reference(
            _find_object_by_reference(
                loaded, each.workload, ("expect", index, "workload"), "workload", is_long_running_workload
            )
        )
        for index, each in enumerate(loaded.scenario.expect)
    ]
    return replace(loaded, targets=targets, expected=tuple(expected))


def _load_cpu_usage(loaded: LoadedScenario) -> LoadedScenario:
    loads: dict[str, TimeSeries] = {}
    warnings = list(loaded.warnings)
    for index, each in enumerate(loaded.scenario.load):
        name = object_reference(
            _find_object_by_reference(
                loaded, each.workload, ("load", index, "workload"), "workload", is_long_running_workload
            )
        )
        if name in loads:
            raise loaded.build_field_error(("load", index, "workload"), f"{name} has a load already")
        if any(obj.kind.endswith("ResourceUsage") for obj in loaded.all_objects()):
            raise loaded.build_field_error(
                ("load", index), "KWOK's ResourceUsage objects would replace it: leave out one of the two"
            )
        resources: Sequence[tuple[float, str]] = [(0.0, str(each.cpu))]
        if _FILE_PATH_PATTERN.search(str(each.cpu)):
            found = _load_trace_csv(
                loaded, str(each.cpu), ("load", index, "cpu"), trace.parse_cpu_usage_series, 0
            )
            resources = [(task.at, task.requests["cpu"]) for task in found.tasks]
            warnings += found.warnings
        elif not _CPU_QUANTITY_PATTERN.fullmatch(str(each.cpu)):
            why = f"{each.cpu} is neither an amount such as 2, 0.5 or 900m, nor a file such as traffic.csv"
            raise loaded.build_field_error(("load", index, "cpu"), why)
        loads[name] = [(at, parse_quantity(Quantity(amount)) / NANO) for at, amount in resources]
    return _remove_hpas_without_load(replace(loaded, loads=loads, warnings=tuple(warnings)))


def _remove_hpas_without_load(loaded: LoadedScenario) -> LoadedScenario:
    """Removes a cluster dump's HPAs if the scenario gives their workloads no CPU load. Those pods use no CPU
    in the simulation, so the HPAs would scale them down to the minimum.
    """
    if loaded.origin is None or not loaded.origin.is_dump:
        return loaded
    idle = set()
    for each in loaded.origin.objects_of_kind(HorizontalPodAutoscaler):
        target = each.spec.scale_target_ref
        if format_reference(each.metadata.namespace, target.kind, target.name) not in loaded.loads:
            idle.add(each.metadata.uid)
    return loaded.without_objects(
        lambda obj: obj.metadata.uid in idle, "Left out, because their workloads have no load"
    )


def _load_scheduler_config(loaded: LoadedScenario) -> LoadedScenario:
    """Returns the scenario with its scheduler configuration loaded, either inline or from a file."""
    given, steps = loaded.scenario.scheduler, ("scheduler",)
    if not given:
        return loaded
    config = loaded.path.parent / given if isinstance(given, str) else given
    source, name = (
        (_read_referenced_file(loaded, config, steps), str(config))
        if isinstance(config, Path)
        else (config, "")
    )
    try:
        found = load_configuration(source, name=name)
    except ConfigurationError as error:
        raise loaded.build_field_error(steps, str(error)) from None
    warnings = (
        found.warnings if name else [str(loaded.build_field_error(steps, each)) for each in found.warnings]
    )
    return replace(
        loaded,
        scheduler=config,
        profiles=tuple(each.scheduler_name for each in found.profiles),
        has_extenders=bool(found.extenders),
        warnings=(*loaded.warnings, *warnings),
    )


def _read_referenced_file(loaded: LoadedScenario, file: Path, steps: config_files.Path) -> bytes:
    """Reads a file that the scenario refers to. ``steps`` is the path of the referring field, for error messages."""
    try:
        return file.read_bytes()
    except OSError as error:
        raise loaded.build_field_error(steps, f"cannot read {file}: {error.strerror}") from None
