"""Node-level kubelet logic: state shared by pods, admission, heartbeats, eviction and disk space."""

from typing import TYPE_CHECKING

from kube.base.aliases import build_legacy_getattr

if not TYPE_CHECKING:
    __getattr__ = build_legacy_getattr(__name__)
