"""Vectorized matching of node selectors against all nodes."""

import numpy as np

from kube.api.helpers.node_affinity import NAME_FIELD, OPERATORS
from kube.api.types.core_v1 import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kube.scheduler.cache.columns import Bools, NodeColumns


def match_nodes_to_selector(selector: NodeSelector, columns: NodeColumns) -> Bools:
    matched = np.zeros(columns.size, np.bool_)
    for term in selector.node_selector_terms:
        matched |= match_node_selector_term(term, columns)
    return matched


def match_node_selector_term(term: NodeSelectorTerm, columns: NodeColumns) -> Bools:
    """Returns a mask of the nodes that a term matches. An empty term matches no nodes."""
    matched = np.full(columns.size, bool(term.match_expressions or term.match_fields))
    for requirement in term.match_expressions:
        column = columns.labels.column(requirement.key)
        matches, values = OPERATORS.get(requirement.operator), requirement.values
        table = np.array([matches is not None and matches(value, values) for value in column.values])
        matched &= table[column.codes[: columns.size]]
    for requirement in term.match_fields:
        matched &= _match_field(requirement, columns)
    return matched


def _match_field(requirement: NodeSelectorRequirement, columns: NodeColumns) -> Bools:
    named = np.zeros(columns.size, np.bool_)
    if requirement.key != NAME_FIELD:
        return named
    for value in requirement.values:
        row = columns.row_of.get(value)
        if row is not None:
            named[row] = True
    return ~named if requirement.operator == "NotIn" else named
