"""Node-level kubelet logic: state shared by pods, admission, heartbeats, eviction and disk space."""

from typing import TYPE_CHECKING

from kube.base.aliases import former_module

if not TYPE_CHECKING:
    __getattr__ = former_module(__name__)
