"""The scheduler's actor, and the tasks that write its decisions. ``kube.scheduler`` makes the decisions."""

from typing import TYPE_CHECKING

from kube.base.aliases import build_moved_module_getattr

if not TYPE_CHECKING:
    __getattr__ = build_moved_module_getattr(__name__)
