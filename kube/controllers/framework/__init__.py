"""The controller interface, and helpers that several controllers share."""

from typing import TYPE_CHECKING

from kube.base.aliases import build_moved_module_getattr

if not TYPE_CHECKING:
    __getattr__ = build_moved_module_getattr(__name__)
