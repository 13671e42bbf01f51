"""The objects that a cluster needs to accept new nodes. They match what ``kubeadm init`` creates, so
``kubeadm join`` works too. Only ``kube token create`` creates them.
"""

import json
from base64 import b64encode
from collections.abc import Iterator
from typing import Any, Final

from kube.api.helpers.bootstrap_tokens import NAME_PREFIX, NAMESPACE, TYPE
from kube.api.types.core_v1 import ConfigMap, Secret
from kube.api.types.rbac_v1 import (
    ClusterRole,
    ClusterRoleBinding,
    PolicyRule,
    Role,
    RoleBinding,
    RoleRef,
    Subject,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.base.version import KUBERNETES_GIT_VERSION
from kube.cluster.nodes.join.token import JoinToken
from kube.controllers.bootstrap_tokens import CLUSTER_INFO, PUBLIC, SIGNED_KEY

RBAC: Final = "rbac.authorization.k8s.io"
BOOTSTRAPPERS_GROUP: Final = "system:bootstrappers:kubeadm:default-node-token"
NODES: Final = "system:nodes"
_ANONYMOUS_USER: Final = Subject(kind="User", api_group=RBAC, name="system:anonymous")
_CSR_ROLE_PREFIX: Final = "system:certificates.k8s.io:certificatesigningrequests"
_CLUSTER_ROLE_BINDINGS: Final = {
    "kubeadm:kubelet-bootstrap": ("system:node-bootstrapper", BOOTSTRAPPERS_GROUP),
    "kubeadm:node-autoapprove-bootstrap": (f"{_CSR_ROLE_PREFIX}:nodeclient", BOOTSTRAPPERS_GROUP),
    "kubeadm:node-autoapprove-certificate-rotation": (f"{_CSR_ROLE_PREFIX}:selfnodeclient", NODES),
    "kube-actors:node-proxier": ("system:node-proxier", NODES),
    "kube-actors:node-network": ("kube-actors:node-network", NODES),
    "kubeadm:get-nodes": ("kubeadm:get-nodes", BOOTSTRAPPERS_GROUP),
}
"""Maps each ClusterRoleBinding name to its ClusterRole and group."""
_READ_VERBS: Final = ("get", "list", "watch")
_KUBELET_CONFIG: Final = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {
        "anonymous": {"enabled": False},
        "webhook": {"enabled": True},
        "x509": {"clientCAFile": "/etc/kubernetes/pki/ca.crt"},
    },
    "authorization": {"mode": "Webhook"},
    "clusterDNS": ["10.96.0.10"],
    "clusterDomain": "cluster.local",
    "rotateCertificates": True,
    "serverTLSBootstrap": True,
}
"""The configuration for kubelets that kubeadm starts. It sets serverTLSBootstrap, because this API server
verifies the kubelets' serving certificates.
"""


def build_bootstrap_objects(server: str, ca: bytes, service_cidr: str) -> Iterator[Any]:
    """Yields the API objects that a cluster needs so that nodes can join. ``server`` is the URL at which new
    nodes reach the API server.
    """
    yield ClusterRole(
        metadata=ObjectMeta(name="kubeadm:get-nodes"),
        rules=(PolicyRule(api_groups=("",), resources=("nodes",), verbs=("get",)),),
    )
    yield ClusterRole(
        metadata=ObjectMeta(name="kube-actors:node-network"),
        rules=(
            PolicyRule(
                api_groups=("",), resources=("namespaces", "persistentvolumes", "pods"), verbs=_READ_VERBS
            ),
            PolicyRule(api_groups=("networking.k8s.io",), resources=("networkpolicies",), verbs=_READ_VERBS),
        ),
    )
    for name, (role, group) in _CLUSTER_ROLE_BINDINGS.items():
        yield ClusterRoleBinding(
            metadata=ObjectMeta(name=name),
            role_ref=RoleRef(api_group=RBAC, kind="ClusterRole", name=role),
            subjects=(_build_rbac_group_subject(group),),
        )
    info = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [
            {
                "name": "",
                "cluster": {"certificate-authority-data": _encode_base64(ca), "server": server},
            }
        ],
    }
    cluster = {
        "apiVersion": "kubeadm.k8s.io/v1beta4",
        "kind": "ClusterConfiguration",
        "kubernetesVersion": KUBERNETES_GIT_VERSION,
        "controlPlaneEndpoint": server.partition("://")[2],
        "networking": {"serviceSubnet": service_cidr, "dnsDomain": "cluster.local"},
    }
    groups = _build_rbac_group_subject(BOOTSTRAPPERS_GROUP), _build_rbac_group_subject(NODES)
    yield from _build_config_map_and_reader_rbac(
        "kubeadm:nodes-kubeadm-config", groups, "kubeadm-config", "ClusterConfiguration", cluster
    )
    yield from _build_config_map_and_reader_rbac(
        "kubeadm:kubelet-config", groups, "kubelet-config", "kubelet", _KUBELET_CONFIG
    )
    yield from _build_config_map_and_reader_rbac(
        "kubeadm:bootstrap-signer-clusterinfo",
        (_ANONYMOUS_USER,),
        CLUSTER_INFO,
        SIGNED_KEY,
        info,
        namespace=PUBLIC,
    )


def _build_config_map_and_reader_rbac(
    role: str, readers: tuple[Subject, ...], name: str, key: str, content: Any, *, namespace: str = NAMESPACE
) -> Iterator[Any]:
    """Yields a ConfigMap, and a Role and RoleBinding that let ``readers`` read it. The content is JSON, which
    is valid YAML.
    """
    rule = PolicyRule(api_groups=("",), resources=("configmaps",), resource_names=(name,), verbs=("get",))
    yield Role(metadata=ObjectMeta(name=role, namespace=namespace), rules=(rule,))
    yield RoleBinding(
        metadata=ObjectMeta(name=role, namespace=namespace),
        role_ref=RoleRef(api_group=RBAC, kind="Role", name=role),
        subjects=readers,
    )
    data = {key: json.dumps(content, indent=2)}
    yield ConfigMap(metadata=ObjectMeta(name=name, namespace=namespace), data=data)


def _build_rbac_group_subject(name: str) -> Subject:
    return Subject(kind="Group", api_group=RBAC, name=name)


def _encode_base64(data: bytes) -> str:
    return b64encode(data).decode()


def build_token_secret(token: JoinToken, expires: float | None, description: str) -> Secret:
    """Builds a bootstrap token Secret. ``expires`` is a Unix time, or None for a token that never expires."""
    data = {
        "token-id": token.id,
        "token-secret": token.secret,
        "usage-bootstrap-authentication": "true",
        "usage-bootstrap-signing": "true",
        "auth-extra-groups": BOOTSTRAPPERS_GROUP,
    }
    if description:
        data["description"] = description
    if expires is not None:
        data["expiration"] = time_from_unix_seconds(expires)
    metadata = ObjectMeta(name=f"{NAME_PREFIX}{token.id}", namespace=NAMESPACE)
    return Secret(metadata=metadata, type=TYPE, data={key: value.encode() for key, value in data.items()})
