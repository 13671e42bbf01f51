"""The schema of kind's configuration file. Source: pkg/apis/config/v1alpha4 of kind."""

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct, field

from kube.apimachinery.config_files import ConfigFieldError, ConfigFile, ZeroIsUnset

UNSUPPORTED: Final = "is not supported here: leave it out, or use the real kind"


class _Section(Struct, rename="camel"):
    pass


class KindMount(_Section):
    host_path: str
    container_path: str
    read_only: bool = False
    selinux_relabel: bool = False
    propagation: Literal["None", "HostToContainer", "Bidirectional", ""] = "None"

    def __post_init__(self) -> None:
        if not self.container_path.startswith("/"):
            raise ConfigFieldError("containerPath", "this must be an absolute path")


class KindPortMapping(_Section):
    container_port: Annotated[int, Meta(ge=1, le=65535)]
    host_port: Annotated[int, Meta(ge=-1, le=65535)] = 0
    listen_address: str = ""
    protocol: Literal["TCP", "UDP", "SCTP", "tcp", "udp", "sctp", ""] = "TCP"


class JsonPatch(_Section):
    kind: str
    patch: str
    group: str = ""
    version: str = ""


class PatchedSection(_Section):
    """The cluster or a node. Both can patch kubeadm's configuration."""

    kubeadm_config_patches: list[str] = []
    kubeadm_config_patches_json: list[JsonPatch] = field(default=[], name="kubeadmConfigPatchesJSON6902")


class KindNodeConfig(PatchedSection):
    role: ZeroIsUnset[Literal["control-plane", "worker"]] = "control-plane"
    image: str = ""
    labels: dict[str, str] = {}
    extra_mounts: list[KindMount] = []
    extra_port_mappings: list[KindPortMapping] = []


class Networking(_Section):
    ip_family: Literal["ipv4", "ipv6", "dual", ""] = ""
    api_server_address: str = ""
    api_server_port: Annotated[int, Meta(ge=-1, le=65535)] = 0
    pod_subnet: str = ""
    service_subnet: str = ""
    disable_default_cni: bool = field(default=False, name="disableDefaultCNI")
    kube_proxy_mode: Literal["iptables", "ipvs", "nftables", "none", ""] = ""
    dns_search: list[str] | None = None


class KindConfig(PatchedSection):
    kind: str = ""
    api_version: str = ""
    name: str = ""
    nodes: list[KindNodeConfig] = []
    networking: Networking = field(default_factory=Networking)
    feature_gates: dict[str, bool] = {}
    runtime_config: dict[str, str] = {}
    containerd_config_patches: list[str] = []
    containerd_config_patches_json: list[str] = field(default=[], name="containerdConfigPatchesJSON6902")

    def __post_init__(self) -> None:
        self.nodes = self.nodes or [KindNodeConfig()]
        if all(node.role == "worker" for node in self.nodes):
            raise ConfigFieldError("nodes", "must have at least one control-plane node")

    @property
    def init_node(self) -> KindNodeConfig:
        """The first control-plane node, on which kind runs ``kubeadm init``."""
        return next(node for node in self.nodes if node.role == "control-plane")


DEFAULT_FILE: Final = b"kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"


def read(data: bytes, source: str) -> KindConfig:
    """Parses a kind configuration file. Raises ConfigFileError."""
    return ConfigFile(data, source, verbatim=True).decode_versioned_config(
        KindConfig, "Cluster", ("kind.x-k8s.io/v1alpha4",)
    )
