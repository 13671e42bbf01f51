"""What administrators do with accounts, rights, certificates and tokens."""

from typing import Any, Final

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from kube.api.helpers.bootstrap_tokens import NAME_PREFIX
from kube.api.helpers.bootstrap_tokens import TYPE as JOIN_TOKEN
from kube.api.helpers.legacy_tokens import (
    ACCOUNT_NAME,
    TRACKING_CONFIG_MAP_NAME,
    TRACKING_NAMESPACE,
    TRACKING_SINCE_KEY,
    format_date,
)
from kube.api.helpers.legacy_tokens import TYPE as ACCOUNT_TOKEN
from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    ClusterTrustBundle,
    PodCertificateRequest,
)
from kube.api.types.core_v1 import ConfigMap, Secret, ServiceAccount
from kube.api.types.rbac_v1 import ClusterRole
from kube.apimachinery.time import time_from_unix_seconds
from kube.base.chance import SeededRandom
from tests.simulation.cluster.users import NAMESPACES, Users

WHOLE: Final = "whole"
"""The ClusterRole that gets the rules of the others."""
SELECTED: Final = {"part-of": WHOLE}
PUBLISHED: Final = "kube-root-ca.crt"
_SIGNERS: Final = {
    "kubernetes.io/kube-apiserver-client-kubelet": "client auth",
    "kubernetes.io/kubelet-serving": "server auth",
    "example.com/nobody": "client auth",
}
"""The usage of each signer's certificates. The last signer does not exist, so its requests wait until they are too old."""


def _meta(name: str, namespace: str = "", **more: Any) -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": namespace, **more}}


async def make_account(users: Users) -> str | None:
    """Create an account and a Secret with its token as old versions of Kubernetes did, or delete the account."""
    namespace, name = users.chance.choice(NAMESPACES), "robot"
    if users.chance.random() < 0.4:
        await users.client.delete(ServiceAccount, name, namespace=namespace)
        return "Account deleted"
    since = {
        "data": {TRACKING_SINCE_KEY: format_date(users.cluster.system.clock.now())}
    }  # an API server with a port writes it
    await users.ensure(
        msgspec.convert(_meta(TRACKING_CONFIG_MAP_NAME, TRACKING_NAMESPACE) | since, ConfigMap)
    )
    secret = f"{name}-token-{users.chance.suffix()}"
    account = _meta(name, namespace) | {"secrets": [{"name": secret}]}
    await users.client.create(msgspec.convert(account, ServiceAccount))
    token = _meta(secret, namespace, annotations={ACCOUNT_NAME: name}) | {"type": ACCOUNT_TOKEN}
    await users.client.create(msgspec.convert(token, Secret))
    return "Account created"


async def delete_default_account(users: Users) -> str | None:
    await users.client.delete(ServiceAccount, "default", namespace=users.chance.choice(NAMESPACES))
    return "Default account deleted"


async def spoil_certificates(users: Users) -> str | None:
    """Delete or overwrite the certificates that every namespace has, and delete their ClusterTrustBundle."""
    namespace = users.chance.choice(NAMESPACES)
    if users.chance.random() < 0.5:
        await users.delete(ConfigMap, namespace, PUBLISHED)
    else:
        await users.client.patch(ConfigMap, PUBLISHED, {"data": {"ca.crt": "mine"}}, namespace=namespace)
    for bundle in await users.client.list(ClusterTrustBundle):
        await users.client.delete(ClusterTrustBundle, bundle.metadata.name)
    return "Published certificates spoilt"


async def share_rights(users: Users) -> str | None:
    """Create, change or delete one of the roles whose rules another role has, too."""
    chance, name = users.chance, f"part-{users.chance.choice((1, 2, 3))}"
    rule = {"apiGroups": [""], "resources": [chance.choice(("pods", "secrets", "nodes"))], "verbs": ["get"]}
    gathered = {"aggregationRule": {"clusterRoleSelectors": [{"matchLabels": SELECTED}]}}
    part = _meta(name, labels=SELECTED) | {"rules": [rule]}
    match chance.choice(("whole", "create", "create", "change", "delete")):
        case "whole":
            await users.client.create(msgspec.convert(_meta(WHOLE) | gathered, ClusterRole))
        case "create":
            await users.client.create(msgspec.convert(part, ClusterRole))
        case "change":
            await users.client.patch(ClusterRole, name, {"rules": [rule]})
        case "delete":
            await users.client.delete(ClusterRole, name)
    return "Rights changed"


async def ask_for_certificate(users: Users) -> str | None:
    node = users.chance.choice(tuple(users.cluster.machines))
    signer = users.chance.choice(tuple(_SIGNERS))
    usages = ["digital signature", _SIGNERS[signer]]
    names = (node,) if "server auth" in usages else ()
    request = _request(users.chance, node, names)
    spec = {"signerName": signer, "usages": usages, "request": request.public_bytes(Encoding.PEM)}
    name = f"{node}-{users.chance.suffix()}"
    asked = _meta(name) | {"spec": spec}
    await users.client.create(msgspec.convert(asked, CertificateSigningRequest))
    owners = {
        f"{owner}{part}": "a" for owner in ("pod", "serviceAccount", "node") for part in ("Name", "UID")
    }
    for_pod = {"signerName": signer, "stubPKCS10Request": request.public_bytes(Encoding.DER), **owners}
    asked = _meta(name, "default") | {"spec": for_pod}
    await users.client.create(msgspec.convert(asked, PodCertificateRequest))
    return "Certificate asked for"


def _request(chance: SeededRandom, node: str, names: tuple[str, ...]) -> x509.CertificateSigningRequest:
    subject = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "system:nodes"),
            x509.NameAttribute(NameOID.COMMON_NAME, f"system:node:{node}"),
        ]
    )
    builder = x509.CertificateSigningRequestBuilder().subject_name(subject)
    if names:
        found = x509.SubjectAlternativeName([x509.DNSName(name) for name in names])
        builder = builder.add_extension(found, critical=False)
    key = Ed25519PrivateKey.from_private_bytes(chance.randbytes(32))  # its signatures are not random
    return builder.sign(key, None)


async def invite_node(users: Users) -> str | None:
    """Create a token with which a node can join, and the public description of the cluster. Half of the tokens expire."""
    chance, token_id = users.chance, f"{users.chance.getrandbits(24):06x}"
    data = {"token-id": token_id, "token-secret": f"{chance.getrandbits(64):016x}"}
    data["usage-bootstrap-signing"] = "true"
    if chance.random() < 0.5:
        data["expiration"] = time_from_unix_seconds(users.cluster.system.clock.now() + chance.choice((3, 10)))
    token = _meta(f"{NAME_PREFIX}{token_id}", "kube-system") | {"type": JOIN_TOKEN}
    token["data"] = {name: value.encode() for name, value in data.items()}
    await users.client.create(msgspec.convert(token, Secret))
    info = _meta("cluster-info", "kube-public") | {"data": {"kubeconfig": "clusters: []"}}
    await users.ensure(msgspec.convert(info, ConfigMap))
    return "Node invited"
