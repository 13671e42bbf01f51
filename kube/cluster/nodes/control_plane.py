"""What simulated nodes need on a control plane of another process, which may be a real Kubernetes."""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple, Self

import msgspec
from msgspec.structs import replace

from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Node, NodeAddress, NodeStatus, Taint
from kube.apimachinery.errors import ApiError
from kube.apiserver.pki import CertificateAuthority
from kube.base.logging import USER, get_logger
from kube.base.version import KUBERNETES_GIT_VERSION
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.typed import TypedClient
from kube.cri.programs.rules import ImageRule
from kube.kubelet.config import KubeletConfig
from kube.kubelet.programs.records import ProgramRecords

SIMULATED_KEY: Final = "kube-actors.dev/simulated"
_TAINT: Final = Taint(key=SIMULATED_KEY, value="true", effect="NoSchedule")
_NO_LOAD_BALANCERS: Final = "node.kubernetes.io/exclude-from-external-load-balancers"
"""Without this label, a cloud's controller makes the node a backend of every Service of the type LoadBalancer."""


class ControlPlane(NamedTuple):
    """The defaults describe this project's own control plane."""

    version: str = KUBERNETES_GIT_VERSION
    is_real: bool = False
    """Whether it is Kubernetes itself."""

    @classmethod
    async def identify(cls, transport: HTTPTransport) -> Self:
        """Raises ApiError."""
        page = msgspec.json.decode(await transport.get_raw("/version"))
        return cls(page["gitVersion"], page.get("compiler") == "gc")

    def adapt_config(self, config: KubeletConfig) -> KubeletConfig:
        """Returns the settings with which a simulated node registers."""
        if not self.is_real:
            return config
        return replace(
            config,
            kubelet_version=self.version,  # Kubernetes supports no kubelet that is newer than its API server
            labels={_NO_LOAD_BALANCERS: "true", **config.labels},
            # By default, kube-apiserver prefers a host name, which would not resolve.
            described=NodeStatus(addresses=(NodeAddress(type="InternalIP", address=config.node_ip),)),
        )

    async def needs_taint(self, client: TypedClient, names: Collection[str]) -> bool:
        """Returns whether these nodes would otherwise simulate a real cluster's pods, and warns if so."""
        if not self.is_real:
            return False
        try:
            if all(each.metadata.name in names for each in await client.list(Node)):
                return False
        except ApiError:
            why = "may have other nodes"  # a kubelet's own credentials can't list them
        else:
            why = "has other nodes"
        get_logger(USER).warning(
            f"this cluster {why}, so a pod must tolerate the taint {SIMULATED_KEY} to be simulated. --no-taint lifts that"
        )
        return True

    def choose_records(self, rules: Sequence[ImageRule]) -> ProgramRecords | None:
        """Only our own control plane records programs, and the check costs a request for each container."""
        return None if self.is_real else ProgramRecords(rules)

    def sign_serving_certificate(self, system: ActorSystem) -> Credential | None:
        """Kubernetes approves no serving certificate by itself, and by default accepts any. Ours is asked for one."""
        if not self.is_real:
            return None
        pair = CertificateAuthority.create(system.rng.fork("ca")).issue_server_cert(system.clock.now())
        return Credential(
            client_certificate_data=pair.certificate.decode(), client_key_data=pair.key.decode()
        )


def add_taint(config: KubeletConfig) -> KubeletConfig:
    """The user's own taint with the same key takes precedence."""
    if any(each.key == SIMULATED_KEY for each in config.taints):
        return config
    return replace(config, taints=(*config.taints, _TAINT))
