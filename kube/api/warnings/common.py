"""Warnings shared by several kinds: deprecated node labels and fractional byte quantities."""

from typing import Any, Final

from kube.api.types.core_v1 import NodeSelectorTerm
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.quantity import NANO, Quantity, parse_quantity
from kube.base.cache import memoize

DEPRECATED: Final = frozendict(
    {
        "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
        "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
        "failure-domain.beta.kubernetes.io/region": (
            'deprecated since v1.17; use "topology.kubernetes.io/region" instead'
        ),
        "failure-domain.beta.kubernetes.io/zone": (
            'deprecated since v1.17; use "topology.kubernetes.io/zone" instead'
        ),
        "beta.kubernetes.io/instance-type": (
            'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead'
        ),
        "app.kubernetes.io/created-by": "deprecated since v1.9",
        "scheduler.alpha.kubernetes.io/preferAvoidPods": "deprecated since v1.22; use Taints and Tolerations instead",
        "node-role.kubernetes.io/master": 'use "node-role.kubernetes.io/control-plane" instead',
    }
)
"""Maps each deprecated node label to its warning (pkg/api/node)."""


def warn_about_deprecated_label(expression: Any, field: Field) -> None:
    """Warns if the selector requirement ``expression`` uses a deprecated node label."""
    if expression.key in DEPRECATED:
        field.child("key").warn(f"{expression.key} is {DEPRECATED[expression.key]}")


def warn_about_node_selector_term(term: NodeSelectorTerm, field: Field, *, preferred: bool = False) -> None:
    """Warns about deprecated labels in a node selector term. For a preferred term, also warns about invalid
    label values, because validation does not reject them there.
    """
    for at, expression in field.child("matchExpressions").iter_items(term.match_expressions):
        warn_about_deprecated_label(expression, at)
        for value_field, value in at.child("values").iter_items(expression.values if preferred else ()):
            for complaint in names.check_label_value(value):
                value_field.warn(f"{value} is invalid, {complaint}")


@memoize(8192)
def is_fractional_quantity(quantity: Quantity) -> bool:
    return parse_quantity(quantity) % NANO != 0


def warn_about_fractional_bytes(quantity: Quantity, field: Field) -> None:
    """Warns about a fractional byte count, which usually means that `m` was written instead of `M`."""
    if is_fractional_quantity(quantity):
        field.warn(f"fractional byte value {quote(quantity)} is invalid, must be an integer")


def warn_about_storage_size(resources: Any, field: Field) -> None:
    """Warns about fractional storage sizes in the ``resources`` of a PVC."""
    for at, amounts in field.iter_attribute_paths_and_values(resources, "requests", "limits"):
        if "storage" in amounts:
            warn_about_fractional_bytes(amounts["storage"], at.key("storage"))
