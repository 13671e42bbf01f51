"""Node-level kubelet logic: state shared by pods, admission, heartbeats, eviction and disk space."""

from typing import TYPE_CHECKING

from kube.base.aliases import build_moved_module_getattr

if not TYPE_CHECKING:
    __getattr__ = build_moved_module_getattr(__name__)
