"""A whole Kubernetes in one asyncio process: the cluster, its settings, the client and their errors."""

import sys
from typing import TYPE_CHECKING

from kube.base.aliases import AliasFinder
from kube.base.exports import ImportSuggestionFinder, lazy_exports
from kube.base.version import VERSION

if TYPE_CHECKING:
    from kube.apimachinery.config_files import ConfigurationError
    from kube.apimachinery.errors import (
        AlreadyExistsError,
        ApiError,
        ConflictError,
        ForbiddenError,
        InvalidError,
        NotFoundError,
    )
    from kube.apiserver.audit.options import AuditOptions
    from kube.apiserver.authentication.options import AuthenticationOptions
    from kube.apiserver.authorization.options import AuthorizationOptions
    from kube.apiserver.server import ListenError
    from kube.client.cache.informer import Informer
    from kube.client.errors import ConnectionFailedError, KubeconfigError, WatchFellBehindError
    from kube.client.kubeconfig.kubeconfig import Kubeconfig
    from kube.client.kubeconfig.kubeconfig import load as load_kubeconfig
    from kube.client.kubeconfig.kubeconfig import write as write_kubeconfig
    from kube.client.leaderelection.candidate import ElectionConfig
    from kube.cluster.cluster import Cluster
    from kube.cluster.config import ClusterConfig
    from kube.cri.programs.program import PodProgram
    from kube.cri.programs.rules import ImageRule
    from kube.dashboard.server import Dashboard
    from kube.etcd.client.config import Etcd3Config
    from kube.kubelet.config import KubeletConfig
    from kube.sdk.client import Client
    from kube.sdk.controller import Controller
    from kube.sdk.convert import from_dict, to_dict, to_yaml
    from kube.simulation.scenario.run import simulate
    from kube.snapshots.snapshot import Snapshot, SnapshotError
    from kube.store.wal.disk import DataDirectoryError
    from kube.tracing.options import TracingOptions
    from kube.why.answer import why as ask_why
else:
    _ORIGINS = {
        "AlreadyExistsError": "kube.apimachinery.errors",
        "ApiError": "kube.apimachinery.errors",
        "AuditOptions": "kube.apiserver.audit.options",
        "AuthenticationOptions": "kube.apiserver.authentication.options",
        "AuthorizationOptions": "kube.apiserver.authorization.options",
        "Client": "kube.sdk.client",
        "Cluster": "kube.cluster.cluster",
        "ClusterConfig": "kube.cluster.config",
        "ConfigurationError": "kube.apimachinery.config_files",
        "ConflictError": "kube.apimachinery.errors",
        "ConnectionFailedError": "kube.client.errors",
        "Controller": "kube.sdk.controller",
        "Dashboard": "kube.dashboard.server",
        "DataDirectoryError": "kube.store.wal.disk",
        "ElectionConfig": "kube.client.leaderelection.candidate",
        "Etcd3Config": "kube.etcd.client.config",
        "ForbiddenError": "kube.apimachinery.errors",
        "ImageRule": "kube.cri.programs.rules",
        "Informer": "kube.client.cache.informer",
        "InvalidError": "kube.apimachinery.errors",
        "Kubeconfig": "kube.client.kubeconfig.kubeconfig",
        "KubeconfigError": "kube.client.errors",
        "KubeletConfig": "kube.kubelet.config",
        "ListenError": "kube.apiserver.server",
        "NotFoundError": "kube.apimachinery.errors",
        "PodProgram": "kube.cri.programs.program",
        "Snapshot": "kube.snapshots.snapshot",
        "SnapshotError": "kube.snapshots.snapshot",
        "TracingOptions": "kube.tracing.options",
        "WatchFellBehindError": "kube.client.errors",
        "ask_why": "kube.why.answer:why",
        "from_dict": "kube.sdk.convert",
        "load_kubeconfig": "kube.client.kubeconfig.kubeconfig:load",
        "simulate": "kube.simulation.scenario.run",
        "to_dict": "kube.sdk.convert",
        "to_yaml": "kube.sdk.convert",
        "write_kubeconfig": "kube.client.kubeconfig.kubeconfig:write",
    }
    __getattr__ = lazy_exports(__name__, _ORIGINS)

__all__ = [
    "AlreadyExistsError",
    "ApiError",
    "AuditOptions",
    "AuthenticationOptions",
    "AuthorizationOptions",
    "Client",
    "Cluster",
    "ClusterConfig",
    "ConfigurationError",
    "ConflictError",
    "ConnectionFailedError",
    "Controller",
    "Dashboard",
    "DataDirectoryError",
    "ElectionConfig",
    "Etcd3Config",
    "ForbiddenError",
    "ImageRule",
    "Informer",
    "InvalidError",
    "Kubeconfig",
    "KubeconfigError",
    "KubeletConfig",
    "ListenError",
    "NotFoundError",
    "PodProgram",
    "Snapshot",
    "SnapshotError",
    "TracingOptions",
    "WatchFellBehindError",
    "__version__",
    "ask_why",
    "from_dict",
    "load_kubeconfig",
    "simulate",
    "to_dict",
    "to_yaml",
    "write_kubeconfig",
]

__version__ = VERSION

sys.meta_path += (AliasFinder, ImportSuggestionFinder)
