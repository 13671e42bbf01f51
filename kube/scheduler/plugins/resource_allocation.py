"""Functions for the plugins that score by resources.

Semantics: pkg/scheduler/framework/plugins/noderesources/resource_allocation.go.
"""

from typing import Final

import numpy as np
from msgspec import Struct

from kube.api.helpers.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY
from kube.scheduler.cache.columns import Ints, NodeColumns
from kube.scheduler.cache.pod_facts import PodSchedulingProperties
from kube.scheduler.cache.resource_columns import to_memoryview


class ResourceSpec(Struct, frozen=True):
    """A resource that is scored, with a weight from 1 to 100."""

    name: str
    weight: int = 1


DEFAULT_RESOURCES: Final = (ResourceSpec(CPU), ResourceSpec(MEMORY))


def collect_scored_resource_columns(
    facts: PodSchedulingProperties,
    columns: NodeColumns,
    resources: tuple[ResourceSpec, ...],
    *,
    use_requested: bool,
) -> list[tuple[int, Ints, Ints, int]]:
    """Returns a tuple for each scored resource: (weight, allocatable per node, requested per node, this pod's
    request).

    Extended resources are included only if the pod requests them. If ``use_requested`` is false, missing CPU
    and memory requests count as default amounts.
    """
    found = []
    for spec in resources:
        name, added = spec.name, facts.requests.get(spec.name, 0)
        if not added and name not in (CPU, MEMORY, EPHEMERAL_STORAGE):
            continue
        allocatable, requested = columns.resource(name)
        if not use_requested and name == CPU:
            requested, added = columns.non_zero_cpu, facts.non_zero_milli_cpu
        elif not use_requested and name == MEMORY:
            requested, added = columns.non_zero_memory, facts.non_zero_memory
        found.append((spec.weight, allocatable, requested, added))
    return found


def scored_resource_memoryviews(
    facts: PodSchedulingProperties,
    columns: NodeColumns,
    resources: tuple[ResourceSpec, ...],
    *,
    use_requested: bool,
) -> list[tuple[int, memoryview, memoryview, int]]:
    """Returns the same values as ``collect_scored_resource_columns``, as memoryviews, which are faster for
    reading a single node.
    """
    found = collect_scored_resource_columns(facts, columns, resources, use_requested=use_requested)
    return [
        (weight, to_memoryview(whole), to_memoryview(used), added) for weight, whole, used, added in found
    ]


def floor_percentage(part: Ints, whole: Ints, *, exact: bool) -> Ints:
    """Returns ``part`` as a percentage of ``whole``, rounded down.

    Set ``exact`` only if all amounts are below FLOAT_EXACT_AMOUNT_LIMIT. The function then uses float
    division, which gives the same result for such amounts and is four times as fast.
    """
    if exact:
        return (part * 100 / whole).astype(np.int64)
    return part * 100 // whole
