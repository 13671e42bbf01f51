"""Leader election based on Leases."""

from typing import TYPE_CHECKING

from kube.base.aliases import former_module

if not TYPE_CHECKING:
    __getattr__ = former_module(__name__)
