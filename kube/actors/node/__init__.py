"""The kubelet's actor, and the simulated and real machines that run one."""

from typing import TYPE_CHECKING

from kube.base.aliases import build_moved_module_getattr

if not TYPE_CHECKING:
    __getattr__ = build_moved_module_getattr(__name__)
