"""The earlier location of ``kube.base.arguments`` and ``kube.base.settings``."""

from kube.base.arguments import Conversions, coerce_argument, identity_converter, unknown_argument_error
from kube.base.settings import check_fields as coerce_fields
from kube.base.settings import require_positive

__all__ = (
    "Conversions",
    "coerce_argument",
    "coerce_fields",
    "identity_converter",
    "require_positive",
    "unknown_argument_error",
)
