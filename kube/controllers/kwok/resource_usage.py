"""Computes the resource usage of simulated containers from KWOK's ResourceUsage and ClusterResourceUsage
objects.

Modelled on pkg/kwok/server/metrics_resource_usage.go in kubernetes-sigs/kwok.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cache
from math import isfinite
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import astuple

from kube.api.apiextensions.custom_object import to_json_tree
from kube.api.types.core_v1 import Container, Node, Pod
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apimachinery.quantity import NANO, QuantityError, parse_quantity
from kube.apimachinery.serializer import encode, ensure_decoder
from kube.base.cache import memoize
from kube.base.chance import SeededRandom
from kube.cel.environment import CelEnvironment
from kube.cel.errors import CompileError, EvaluationError
from kube.cel.types import DYN
from kube.controllers.kwok.cel_functions import build_cel_functions, convert_quantities
from kube.cri.simulated.behaviour import PREFIX

RESOURCE_USAGES: Final = "resourceusages"
CLUSTER_RESOURCE_USAGES: Final = "clusterresourceusages"
_CACHE_SIZE: Final = 4096
"""The number of compiled expressions to cache."""


class UsageError(ValueError):
    """A ResourceUsage or ClusterResourceUsage is invalid."""


class UsageValue(Struct, frozen=True):
    """A usage amount, given as either a fixed ``value`` or a CEL ``expression``."""

    value: str | int | float | None = None
    expression: str | None = None


class ContainerUsageSpec(Struct, frozen=True):
    """The usage per resource for the named containers. If ``containers`` is empty, it applies to all
    containers without their own entry.
    """

    containers: tuple[str, ...] = ()
    usage: Mapping[str, UsageValue] = EMPTY_MAP


class ResourceUsageSelector(Struct, frozen=True, rename="camel"):
    match_namespaces: tuple[str, ...] = ()
    match_names: tuple[str, ...] = ()


class UsageSpec(Struct, frozen=True):
    """The spec of a ResourceUsage or ClusterResourceUsage. Only the latter has a selector."""

    selector: ResourceUsageSelector = ResourceUsageSelector()
    usages: tuple[ContainerUsageSpec, ...] = ()


class ResourceUsageEvaluator:
    """Computes container usage, in CPU cores and bytes."""

    def __init__(self, now: Callable[[], float], rng: SeededRandom) -> None:
        variables = dict.fromkeys(("pod", "node", "container"), DYN)
        self._program = memoize(_CACHE_SIZE)(
            CelEnvironment(variables, functions=build_cel_functions(now, rng)).compile
        )
        self._of_pods: dict[tuple[str, str], UsageSpec] = {}
        self._of_cluster: tuple[UsageSpec, ...] = ()

    def replace_rules(self, plural: str, objects: Iterable[Any]) -> list[tuple[Any, str]]:
        """Replaces all rules of the resource ``plural``. Returns the invalid objects with their error messages."""
        found: dict[tuple[str, str], UsageSpec] = {}
        mistakes = []
        for obj in sorted(objects, key=lambda each: str(each.metadata.name)):
            try:
                found[obj.metadata.namespace, obj.metadata.name] = self._parse_spec(
                    to_json_tree(obj).get("spec") or {}
                )
            except UsageError as error:
                mistakes.append((obj, str(error)))
        if plural == RESOURCE_USAGES:
            self._of_pods = found
        else:
            self._of_cluster = tuple(found.values())
        return mistakes

    def container_usage(self, pod: Pod, node: Node, container: str) -> dict[str, float]:
        """Returns a container's usage of each resource, such as CPU or memory. A resource is omitted if it
        has no rule, if its expression fails, or if a pod annotation overrides its usage.
        """
        found, metadata = {}, pod.metadata
        variables: dict[str, Any] = {}
        for resource, given in self._find_rule(metadata.namespace, metadata.name, container).items():
            if any(key.startswith(f"{PREFIX}{resource}-usage") for key in metadata.annotations):
                continue
            if given.value is not None:
                found[resource] = parse_quantity(str(given.value)) / NANO
            elif given.expression is not None:
                variables = variables or _build_cel_variables(pod, node, container)
                try:
                    found[resource] = self._evaluate_expression(given.expression, variables)
                except EvaluationError:
                    continue
        return found

    def _find_rule(self, namespace: str, name: str, container: str) -> Mapping[str, UsageValue]:
        """Finds the rule for a container. A ResourceUsage named after the pod takes precedence over
        ClusterResourceUsages.
        """
        own = self._of_pods.get((namespace, name))
        specs = self._of_cluster if own is None else (own,)
        for spec in specs:
            selector = spec.selector
            if namespace not in (selector.match_namespaces or (namespace,)):
                continue
            if name not in (selector.match_names or (name,)):
                continue
            named = [each for each in spec.usages if container in each.containers]
            for usage in named or [each for each in spec.usages if not each.containers]:
                return usage.usage
        return EMPTY_MAP

    def _evaluate_expression(self, expression: str, variables: Mapping[str, Any]) -> float:
        """Evaluates a CEL usage expression. Raises EvaluationError if it fails."""
        result, _ = self._program(expression).evaluate(variables)
        if not isinstance(result, int | float) or not isfinite(result):
            raise EvaluationError(f"{expression} is not a finite number")
        return float(result)

    def _parse_spec(self, tree: Any) -> UsageSpec:
        """Parses and validates a usage spec. Raises UsageError."""
        try:
            spec = msgspec.convert(tree, ensure_decoder(UsageSpec))
            for given in [value for usage in spec.usages for value in usage.usage.values()]:
                if given.value is not None:
                    parse_quantity(str(given.value))
                elif given.expression is not None:
                    self._program(given.expression)
        except (msgspec.ValidationError, QuantityError, CompileError) as error:
            raise UsageError(str(error)) from None
        return spec


def _build_cel_variables(pod: Pod, node: Node, container: str) -> dict[str, Any]:
    named = next((each for each in pod.spec.containers if each.name == container), Container())
    return {
        name: convert_quantities(_to_dict_with_defaults(obj))
        for name, obj in (("pod", pod), ("node", node), ("container", named))
    }


def _to_dict_with_defaults(obj: Struct) -> dict[str, Any]:
    """Returns the object as a dict in which unset fields, including nested ones, have zero values, so that
    expressions can refer to them.
    """
    zero = _zero_values_by_json_field(obj.__class__)
    tree: dict[str, Any] = msgspec.json.decode(encode(obj))
    return zero | {
        name: zero[name] | value if isinstance(zero[name], dict) else value for name, value in tree.items()
    }


@cache
def _zero_values_by_json_field(kind: type[Struct]) -> dict[str, Any]:
    empty = kind()
    return {
        name: _zero_values_by_json_field(value.__class__)
        if isinstance(value, Struct)
        else msgspec.json.decode(encode(value))
        for name, value in zip(kind.__struct_encode_fields__, astuple(empty), strict=True)
    }
