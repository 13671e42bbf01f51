"""Matches nodes against a pod's node selector and required node affinity.

Semantics: k8s.io/component-helpers/scheduling/corev1/nodeaffinity.
"""

from collections.abc import Callable, Mapping
from typing import Final

from kube.api.types.core_v1 import Node, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodSpec

NAME_FIELD: Final = "metadata.name"
"""The only field that a node selector term can use in ``matchFields``."""

Values = tuple[str, ...]


def _parse_int(text: str | None) -> int | None:
    try:
        return int(text) if text is not None and text.strip() == text and "_" not in text else None
    except ValueError:
        return None


def _compare_as_integers(value: str | None, values: Values) -> int | None:
    """Compares a label value with the requirement's single value as integers. Returns -1, 0 or 1, or None if
    either is not an integer.
    """
    left, right = _parse_int(value), _parse_int(values[0]) if len(values) == 1 else None
    if left is None or right is None:
        return None
    return (left > right) - (left < right)


OPERATORS: Final[Mapping[str, Callable[[str | None, Values], bool]]] = frozendict(
    {
        "In": lambda value, values: value in values,
        "NotIn": lambda value, values: value not in values,
        "Exists": lambda value, _: value is not None,
        "DoesNotExist": lambda value, _: value is None,
        "Gt": lambda value, values: _compare_as_integers(value, values) == 1,
        "Lt": lambda value, values: _compare_as_integers(value, values) == -1,
    }
)
"""Maps each operator to a predicate on the label's value (None if absent) and the requirement's values."""


def matches_node_selector_and_affinity(spec: PodSpec, node: Node) -> bool:
    """Whether the node meets the pod's node selector and one term of its required node affinity."""
    if spec.node_selector and not spec.node_selector.items() <= node.metadata.labels.items():
        return False
    affinity = spec.affinity.node_affinity if spec.affinity is not None else None
    required = None if affinity is None else affinity.required_during_scheduling_ignored_during_execution
    return required is None or matches_selector(required, node)


def matches_selector(selector: NodeSelector, node: Node) -> bool:
    return any(_matches_term(term, node) for term in selector.node_selector_terms)


def _matches_term(term: NodeSelectorTerm, node: Node) -> bool:
    """Returns whether the node matches the term. A term without requirements matches no node."""
    if not term.match_expressions and not term.match_fields:
        return False
    fields = {NAME_FIELD: node.metadata.name}
    return all(_matches_requirement(each, node.metadata.labels) for each in term.match_expressions) and all(
        _matches_requirement(each, fields) for each in term.match_fields
    )


def _matches_requirement(requirement: NodeSelectorRequirement, held: Mapping[str, str]) -> bool:
    operator = OPERATORS.get(requirement.operator)
    return operator is not None and operator(held.get(requirement.key), requirement.values)
