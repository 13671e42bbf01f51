"""The precision of resource lists: the API rounds quantities up to thousandths.

Source of the semantics: pkg/apis/core/v1/defaults.go (SetDefaults_ResourceList).
"""

from collections.abc import Mapping
from typing import Final

from kube.apimachinery.quantity import NANO, Quantity, round_up
from kube.base.cache import memoize

_MILLI: Final = NANO // 1000


@memoize(8192)
def _round_up_to_milli(quantity: Quantity) -> Quantity:
    return round_up(quantity, _MILLI)


def default_resource_list(quantities: Mapping[str, Quantity]) -> Mapping[str, Quantity]:
    """Rounds the quantities up to thousandths. Returns the same mapping if nothing changes."""
    for quantity in quantities.values():
        if _round_up_to_milli(quantity) != quantity:
            return {name: _round_up_to_milli(each) for name, each in quantities.items()}
    return quantities
