"""The schema of a KubeSchedulerConfiguration (k8s.io/kube-scheduler/config/v1)."""

from typing import Any, Final

from msgspec import Struct, field

from kube.apimachinery.config_files import ZeroIsUnset
from kube.apimachinery.time import Duration
from kube.scheduler.extenders import Extender

VERSION: Final = "kubescheduler.config.k8s.io/v1"
KIND: Final = "KubeSchedulerConfiguration"


class PluginEntry(Struct, frozen=True):
    name: str
    weight: int = 0


class PluginSet(Struct, frozen=True):
    enabled: tuple[PluginEntry, ...] = ()
    disabled: tuple[PluginEntry, ...] = ()


class Plugins(Struct, frozen=True, rename="camel"):
    """The plugins for each extension point. ``multi_point`` enables a plugin at all of its extension points.
    No plugin implements ``placement_generate`` or ``placement_score`` yet.
    """

    multi_point: PluginSet = PluginSet()
    pre_enqueue: PluginSet = PluginSet()
    queue_sort: PluginSet = PluginSet()
    pre_filter: PluginSet = PluginSet()
    filter: PluginSet = PluginSet()
    post_filter: PluginSet = PluginSet()
    pre_score: PluginSet = PluginSet()
    score: PluginSet = PluginSet()
    reserve: PluginSet = PluginSet()
    permit: PluginSet = PluginSet()
    pre_bind: PluginSet = PluginSet()
    bind: PluginSet = PluginSet()
    post_bind: PluginSet = PluginSet()
    placement_generate: PluginSet = PluginSet()
    placement_score: PluginSet = PluginSet()


class PluginConfig(Struct, frozen=True):
    name: str
    args: dict[str, Any] = field(default_factory=dict)


class SchedulerProfile(Struct, frozen=True, rename="camel"):
    scheduler_name: str = ""
    percentage_of_nodes_to_score: int | None = None
    plugins: Plugins = Plugins()
    plugin_config: tuple[PluginConfig, ...] = ()


class LeaderElectionConfig(Struct, frozen=True, rename="camel"):
    leader_elect: bool = True
    lease_duration: ZeroIsUnset[Duration] = Duration("15s")
    renew_deadline: ZeroIsUnset[Duration] = Duration("10s")
    retry_period: ZeroIsUnset[Duration] = Duration("2s")
    resource_lock: ZeroIsUnset[str] = "leases"
    resource_name: ZeroIsUnset[str] = "kube-scheduler"
    resource_namespace: ZeroIsUnset[str] = "kube-system"


class ClientConnection(Struct, frozen=True, rename="camel"):
    """The scheduler's API client settings. Only ``kubeconfig`` is used. The rate limits and content types are
    ignored.
    """

    kubeconfig: str = ""
    accept_content_types: str = ""
    content_type: str = ""
    qps: float = 0.0
    burst: int = 0


class KubeSchedulerConfiguration(Struct, frozen=True, rename="camel"):
    """The scheduler's configuration file. ``parallelism``, ``delayCacheUntilActive`` and the profiling
    settings are accepted but have no effect.
    """

    api_version: str = VERSION
    kind: str = KIND
    parallelism: int = 16
    leader_election: LeaderElectionConfig = LeaderElectionConfig()
    client_connection: ClientConnection = ClientConnection()
    enable_profiling: bool = True
    enable_contention_profiling: bool = True
    percentage_of_nodes_to_score: int = 0
    pod_initial_backoff_seconds: int = 1
    pod_max_backoff_seconds: int = 10
    profiles: tuple[SchedulerProfile, ...] = ()
    extenders: tuple[Extender, ...] = ()
    delay_cache_until_active: bool = False
