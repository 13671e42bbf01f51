"""Completion indexes of Indexed Jobs (pkg/controller/job/indexed_job_utils.go and KEP-2214)."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Container, EnvVar, EnvVarSource, ObjectFieldSelector, Pod, PodTemplateSpec

COMPLETION_INDEX: Final = "batch.kubernetes.io/job-completion-index"
"""The key of both the annotation and the label that hold a pod's completion index."""

FAILURE_COUNT: Final = "batch.kubernetes.io/job-index-failure-count"
IGNORED_FAILURE_COUNT: Final = "batch.kubernetes.io/job-index-ignored-failure-count"
COMPLETION_INDEX_ENV: Final = "JOB_COMPLETION_INDEX"
PREFIX_LENGTH: Final = 58
"""The maximum length of a pod name before its random suffix, so that the whole name is a valid hostname."""

Interval = tuple[int, int]
"""An inclusive range of indexes."""


@dataclass(init=False)
class IndexSet:
    """An ordered set of indexes, written as ``1,3-5,7``."""

    intervals: tuple[Interval, ...]

    def __init__(self, intervals: Iterable[Interval] = ()) -> None:
        merged: list[Interval] = []
        for first, last in sorted(intervals):
            if merged and first <= merged[-1][1] + 1:
                merged[-1] = (merged[-1][0], max(merged[-1][1], last))
            else:
                merged.append((first, last))
        self.intervals = tuple(merged)

    @classmethod
    def parse(cls, text: str, completions: int) -> IndexSet:
        """Parses the indexes below ``completions``, ignoring malformed parts."""
        found = []
        for part in text.split(","):
            first, _, last = part.partition("-")
            if first.isdecimal() and (last or first).isdecimal() and int(first) < completions:
                found.append((int(first), min(int(last or first), completions - 1)))
        return cls(found)

    def with_indexes(self, indexes: Iterable[int]) -> IndexSet:
        more = [(index, index) for index in indexes]
        return IndexSet((*self.intervals, *more)) if more else self

    def union(self, other: IndexSet) -> IndexSet:
        return IndexSet((*self.intervals, *other.intervals))

    def count_common(self, other: IndexSet) -> int:
        """Returns the number of indexes that are in both sets."""
        return sum(
            max(0, min(last, other_last) - max(first, other_first) + 1)
            for first, last in self.intervals
            for other_first, other_last in other.intervals
        )

    def lowest_missing_indexes(self, count: int, completions: int) -> list[int]:
        """Returns the first ``count`` indexes below ``completions`` that are not in the set."""
        found: list[int] = []
        candidate = 0
        for first, last in (*self.intervals, (completions, completions)):
            end = min(first, completions)
            found.extend(range(candidate, min(end, candidate + count - len(found))))
            candidate = max(candidate, last + 1)
        return found

    def __contains__(self, index: int) -> bool:
        return any(first <= index <= last for first, last in self.intervals)

    def __len__(self) -> int:
        return sum(last - first + 1 for first, last in self.intervals)

    def __str__(self) -> str:
        return ",".join(
            f"{first}" if first == last else f"{first},{last}" if last == first + 1 else f"{first}-{last}"
            for first, last in self.intervals
        )


def is_indexed_job(job: Job) -> bool:
    return job.spec.completion_mode == "Indexed"


def get_completion_index(pod: Pod) -> int | None:
    text = pod.metadata.annotations.get(COMPLETION_INDEX, "")
    return int(text) if text.isdecimal() else None


def get_valid_completion_index(job: Job, pod: Pod) -> int | None:
    """Returns the pod's completion index, or None if it is missing or out of range."""
    index = get_completion_index(pod)
    return index if index is not None and index < (job.spec.completions or 0) else None


def get_completion_indexes(pods: Iterable[Pod]) -> list[int]:
    return [index for pod in pods if (index := get_completion_index(pod)) is not None]


def _parse_count_annotation(annotations: Mapping[str, str], name: str) -> int:
    text = annotations.get(name, "")
    return int(text) if text.isdecimal() and int(text) < 2**31 else 0


def index_failure_count(pod: Pod) -> int:
    """Returns how many earlier pods with this pod's completion index have failed and count towards
    backoffLimitPerIndex.
    """
    return _parse_count_annotation(pod.metadata.annotations, FAILURE_COUNT)


def index_ignored_failure_count(pod: Pod) -> int:
    return _parse_count_annotation(pod.metadata.annotations, IGNORED_FAILURE_COUNT)


def pod_prefix_with_index(job_name: str, index: int) -> str:
    tail = f"-{index}-"
    return job_name[: PREFIX_LENGTH - len(tail)] + tail


def build_indexed_template(job: Job, index: int) -> PodTemplateSpec:
    """Returns the pod template with the index set in an annotation, a label, an environment variable and the
    hostname.
    """
    template = job.spec.template
    metadata, spec = template.metadata, template.spec
    mark = {COMPLETION_INDEX: str(index)}
    return replace(
        template,
        metadata=replace(
            metadata, labels={**metadata.labels, **mark}, annotations={**metadata.annotations, **mark}
        ),
        spec=replace(
            spec,
            hostname=f"{job.metadata.name}-{index}",
            containers=tuple(map(_add_index_env_var, spec.containers)),
            init_containers=tuple(map(_add_index_env_var, spec.init_containers)),
        ),
    )


def _add_index_env_var(container: Container) -> Container:
    if any(each.name == COMPLETION_INDEX_ENV for each in container.env):
        return container
    source = EnvVarSource(field_ref=ObjectFieldSelector(field_path=f"metadata.labels['{COMPLETION_INDEX}']"))
    return replace(container, env=(*container.env, EnvVar(name=COMPLETION_INDEX_ENV, value_from=source)))
