"""Reads a manifest or a workload file, and checks everything that can be checked without a cluster."""

import hashlib
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import islice
from math import ceil
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from benchmarks.results import Threshold
from benchmarks.workload import rows
from benchmarks.workload.definition import Step, Workload, WorkloadFile
from benchmarks.workload.templates import COPY, CRD, SCALABLE, Source
from kube.api.resources import build_builtin_resource_table
from kube.apimachinery import config_files
from kube.apimachinery.config_files import ConfigFile, ConfigFileError, suggest_name
from kube.apimachinery.quantity import parse_quantity
from kube.client.documents import DocumentError, parse_manifest_documents
from kube.kubelet.config import DEFAULT_CAPACITY
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.sdk.sources import ManifestItem
from kube.simulation.scenario.inputs.definition import Manifest
from kube.simulation.scenario.inputs.manifest_files import decode_item, iter_manifest_items
from kube.simulation.scenario.inputs.values import decode_custom_value

FILES = Path(__file__).with_name("files")
SHIPPED = ("pod-density", "deployments", "churn", "crd-scale")
MOST_ARRIVALS = 10_000_000
_OPTIONAL_MAPS = ("metadata", "labels", "matchLabels", "spec", "template", "jobTemplate")
HEADROOM = 1.3
"""A rolling update needs room for a quarter more pods."""


class Plan:
    """A checked workload file, in which every step has a name and a count. Raises ConfigFileError.

    The keyword arguments replace the fields of the same names in every workload or step.
    """

    def __init__(
        self,
        path: Path,
        *,
        count: int | None = None,
        until: str | None = None,
        rate: float | None = None,
        timeout: float | None = None,
    ) -> None:
        self.path = FILES / f"{path}.yaml" if str(path) in SHIPPED and not path.is_file() else path
        self.notes: list[str] = []
        self.namespaces: set[str] = set()
        self._table = build_builtin_resource_table()
        document = _open(self.path)
        self.error_at = document.error_at
        self.file = document.decode(WorkloadFile, decode_custom_value)
        written = document.decode(dict[str, Any])
        self.simulation = {key: written[key] for key in ClusterScript.__struct_fields__ if written.get(key)}
        """The fields for `kube up --simulation`."""
        self.setup = self._read_objects(self.file.setup, ("setup",), "setup") if self.file.setup else []
        self.workloads: dict[str, Workload] = {}
        self.sources: dict[str, list[Source]] = {}
        for index, each in enumerate(self.file.workloads):
            place = ("workloads", index)
            self._add_workload(self._override(each, place, count=count, until=until), place)
        self.steps: list[Step] = []
        self._existing: Counter[str] = Counter()
        usual = [Step(**{action: name}) for action in ("create", "delete") for name in self.workloads]
        for index, each in enumerate(self.file.steps or usual):
            place = ("steps", index)
            if count and each.create and (isinstance(each.count, int) or each.has_last_arrival):
                raise self.error_at(
                    place, "--count would have no effect, because this step sets its own number of copies"
                )
            step = replace(each, rate=rate, arrivals=None) if rate else each
            self._add_step(self._override(step, place, timeout=timeout), place)
        for index, name in enumerate(self.workloads):
            if name not in self._existing:
                raise self.error_at(("workloads", index), f"no step creates {name}")
        self.thresholds = list(self._resolve_expectations())

    @property
    def digest(self) -> str:
        """Equal for two plans that put the same load on a cluster."""
        trees = [[each.tree for each in sources] for sources in (self.setup, *self.sources.values())]
        waits = [(each.until, each.watch) for each in self.workloads.values()]
        content = msgspec.json.encode(
            [trees, waits, self.steps, self.simulation], enc_hook=float, order="sorted"
        )
        return hashlib.sha256(content).hexdigest()[:12]

    def find_object(self, workload: str, reference: str = "") -> Source | None:
        """Without a reference, returns the main object: the first with pods, or else the first custom resource."""
        sources = self.sources[workload]
        if reference:
            return next(
                (
                    each
                    for each in sources
                    if reference.lower() in (each.reference.lower(), each.kind.lower())
                ),
                None,
            )
        return max(sources, key=lambda each: (each.has_pods, each.is_custom))

    def count_nodes(self) -> int:
        """Returns a number of simulated nodes that has room for all pods."""
        needed = sum(_share_of_node(each) for each in self.setup if each.has_pods)
        for name, sources in self.sources.items():
            copies = sum(step.count for step in self.steps if step.create == name)
            replicas = max((step.replicas for step in self.steps if step.scale == name), default=0)
            needed += copies * sum(_share_of_node(each, replicas) for each in sources if each.has_pods)
        return max(3, ceil(HEADROOM * needed))

    def _override(self, entry: Any, place: config_files.Path, **fields: Any) -> Any:
        given = {name: value for name, value in fields.items() if value}
        try:
            return type(entry)(**msgspec.structs.asdict(entry) | given)
        except ValueError as error:
            raise self.error_at(place, str(error)) from None

    def _read_objects(self, manifest: Manifest, place: config_files.Path, default_name: str) -> list[Source]:
        sources: list[Source] = []
        for inner, item in iter_manifest_items(manifest, place, self.path.parent, self.error_at):
            if self._table.by_api_version(*item.type):
                decode_item(item, inner, self._table, self.error_at)
            error_at = partial(self._error_in_object, item, inner)
            try:
                metadata = msgspec.convert(item.tree.get("metadata") or {}, _Metadata)
            except msgspec.ValidationError as error:
                raise error_at(("metadata",), str(error)) from None
            name = metadata.name or metadata.generate_name.rstrip("-") or default_name
            source = Source(_without_nulls(item.tree), name, error_at)
            if namespace := name if source.kind == "Namespace" else metadata.namespace:
                self.namespaces.add(namespace)
                self.notes.append(f"The run's own namespace takes the place of {namespace}.")
            if any(each.reference == source.reference for each in sources):
                raise error_at(("metadata", "name"), f"{source.reference} would be in one namespace twice")
            if source.kind != "Namespace":
                sources.append(source)
        return sorted(sources, key=lambda each: (each.kind != CRD, each.has_pods))

    def _error_in_object(
        self, item: ManifestItem, place: config_files.Path, steps: config_files.Path, why: str
    ) -> ConfigFileError:
        if item.place is None:
            return self.error_at((*place, *steps), why)
        return ConfigFileError(
            item.place.name, item.place.document.find_line((*item.place.steps, *steps)), "", why
        )

    def _add_workload(self, workload: Workload, place: config_files.Path) -> None:
        name = workload.name
        if name in self.workloads:
            raise self.error_at((*place, "name"), f"another workload has the name {name} too")
        sources = self._read_objects(workload.manifest, (*place, "manifest"), name)
        if not sources:
            raise self.error_at(
                (*place, "manifest"), "it has only Namespaces, but a run works in one of its own"
            )
        if any(each.kind != CRD for each in sources):
            self.setup[:0] = [each for each in sources if each.kind == CRD and COPY not in each.name]
        self.workloads[name] = workload
        self.sources[name] = [each for each in sources if each not in self.setup]
        if workload.watch and not workload.until:
            for kind in (each.kind for each in sources if each.is_custom):
                self.notes.append(f"A {kind} counts as ready when it exists. To wait for more, give --until.")

    def _add_step(self, step: Step, place: config_files.Path) -> None:
        name = step.workload
        if name not in self.workloads:
            hint = suggest_name(name, list(self.workloads), "workloads")
            raise self.error_at((*place, step.action), f"there is no such workload: {hint}")
        if not step.create and not self._existing[name]:
            raise self.error_at((*place, step.action), f"no copy of {name} exists by then: create it first")
        source = self.find_object(name, step.object)
        if source is None:
            hint = suggest_name(step.object, [each.reference for each in self.sources[name]], "objects")
            raise self.error_at((*place, "object"), f"{name} has no such object: {hint}")
        if step.scale and source.kind not in SCALABLE and not source.is_custom:
            raise self.error_at((*place, "scale"), f"a {source.kind} can't be scaled")
        if step.type == "strategic" and source.is_custom:
            raise self.error_at((*place, "type"), "custom resources take merge or apply")
        if step.watchers and not self.workloads[name].watch:
            raise self.error_at((*place, "watchers"), f"{name} has watch: false")
        count = self._count_arrivals(step, place)
        if step.create:
            self._existing[name] += count
        elif step.delete:
            self._existing[name] -= count
        title = step.name or (f"{step.action} {name}" if len(self.workloads) > 1 else step.action)
        if any(each.name == title for each in self.steps):
            if step.name:
                raise self.error_at((*place, "name"), f"another step has the name {title} too")
            title += f" (step {len(self.steps) + 1})"
        self.steps.append(replace(step, name=title, count=count, duration=None))

    def _count_arrivals(self, step: Step, place: config_files.Path) -> int:
        whole = self.workloads[step.workload].count if step.create else self._existing[step.workload]
        count = ceil(whole * int(step.count[:-1]) / 100) if isinstance(step.count, str) else step.count
        if step.has_last_arrival:
            arrivals = sum(1 for _ in islice(step.arrival_times(self.file.seed), MOST_ARRIVALS + 1))
            if arrivals < (count or 1):
                raise self.error_at(
                    (*place, "arrivals"), f"they end after {arrivals} of {count or whole} copies"
                )
            count = count or arrivals
        count = count or whole
        if count > MOST_ARRIVALS:
            raise self.error_at(place, f"a step has at most {MOST_ARRIVALS:,} arrivals")
        if count > whole and (step.delete or step.scale):
            raise self.error_at(
                (*place, "count"), f"the step needs {count} copies, but only {whole} exist by then"
            )
        return count

    def _resolve_expectations(self) -> Iterator[Threshold]:
        units = {}
        for step in self.steps:
            may_start_pods = any(each.has_pods or each.is_custom for each in self.sources[step.workload])
            units[step.name] = rows.list_possible_rows(
                step, is_watched=self.workloads[step.workload].watch, may_start_pods=may_start_pods
            )
        for index, each in enumerate(self.file.expect):
            if each.step and each.step not in units:
                hint = suggest_name(each.step, list(units), "steps")
                raise self.error_at(("expect", index, "step"), f"there is no such step: {hint}")
            chosen = [each.step] if each.step else list(units)
            known = {row: unit for step in chosen for row, unit in units[step].items()}
            if each.row not in known:
                hint = suggest_name(each.row, list(known), "rows")
                raise self.error_at(("expect", index, "row"), f"there is no such row: {hint}")
            is_rate = known[each.row] == "1/s"
            if is_rate != (each.min is not None):
                wanted = "min: 100/s" if is_rate else "max: 5s"
                raise self.error_at(("expect", index), f"{each.row} takes a limit such as {wanted}")
            for step in chosen:
                if each.row in units[step]:
                    yield Threshold(f"{step}: {each.row}", float(each.min or each.max * 1e3), is_rate)


class _Metadata(msgspec.Struct, rename="camel"):
    name: str | None = None
    generate_name: str = ""
    namespace: str | None = None
    labels: dict[str, str] | None = None


class _ManifestAsWorkloadFile(ConfigFile):
    def __init__(self, path: Path) -> None:
        super().__init__({"workloads": [{"name": "copy", "manifest": path.name or "."}]})

    def error_at(self, _steps: config_files.Path, why: str, _field: str = "") -> ConfigFileError:
        """Leaves out the field, which the user never wrote."""
        return ConfigFileError("", 0, "", why)


def _open(path: Path) -> ConfigFile:
    if path.is_dir():
        return _ManifestAsWorkloadFile(path)
    try:
        data = path.read_bytes()
    except OSError as error:
        why = f"cannot read it: {error.strerror}. Name a file, or one of {', '.join(SHIPPED)}"
        raise ConfigFileError(str(path), 0, "", why) from None
    if not data.strip():
        raise ConfigFileError(str(path), 0, "", "the file is empty")
    trees = []
    with suppress(DocumentError, msgspec.DecodeError):  # either reader reports it with its line
        for document in parse_manifest_documents(data):
            trees.append(msgspec.json.decode(document.json))  # noqa: PERF401  # keeps those before an error
    if trees and isinstance(trees[0], dict) and {"apiVersion", "kind"} & trees[0].keys():
        return _ManifestAsWorkloadFile(path)
    if len(trees) > 1:
        raise ConfigFileError(str(path), 0, "", "a workload file is one document: put objects under manifest")
    return ConfigFile(data, str(path))


def _without_nulls(tree: Any) -> Any:
    """Helm's output has empty fields such as ``labels:``, which a server treats as absent."""
    if isinstance(tree, dict):
        return {
            key: _without_nulls(value)
            for key, value in tree.items()
            if value is not None or key not in _OPTIONAL_MAPS
        }
    return tree


def _share_of_node(source: Source, replicas: int = 0) -> float:
    """Returns how many simulated nodes the pods of an object fill."""
    spec = source.tree.get("spec", {})
    pods = max(replicas, spec.get("replicas") or spec.get("parallelism") or 1)
    containers = spec.get("template", source.tree).get("spec", {}).get("containers") or ()
    room = int(DEFAULT_CAPACITY["pods"])
    for name in ("cpu", "memory"):
        requested = 0
        for resources in (each.get("resources") or {} for each in containers if each):
            amounts = (resources.get("limits") or {}) | (resources.get("requests") or {})
            requested += parse_quantity(str(amounts.get(name) or 0))
        if requested > 0:
            room = min(room, parse_quantity(DEFAULT_CAPACITY[name]) // requested)
    return pods / room if room else 0
