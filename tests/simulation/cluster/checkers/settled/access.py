"""Accounts, rights, certificates, tokens and policies."""

from collections.abc import Iterator
from typing import Final

from kube.api.helpers.bootstrap_tokens import NAME_PREFIX, expires_at
from kube.api.helpers.bootstrap_tokens import TYPE as JOIN_TOKEN
from kube.api.helpers.legacy_tokens import ACCOUNT_NAME, INVALID_SINCE
from kube.api.helpers.legacy_tokens import TYPE as ACCOUNT_TOKEN
from kube.api.types.admissionregistration_v1 import ValidatingAdmissionPolicy
from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    ClusterTrustBundle,
    PodCertificateRequest,
)
from kube.api.types.core_v1 import ConfigMap, Namespace, Node, Secret, ServiceAccount
from kube.api.types.rbac_v1 import ClusterRole
from kube.api.types.storagemigration_v1 import StorageVersionMigration
from kube.apimachinery.meta.accessor import has_condition
from kube.apimachinery.time import Time, to_seconds
from kube.client.keys import meta_namespace_key
from tests.simulation.cluster.actions.access import PUBLISHED, SELECTED, WHOLE
from tests.simulation.cluster.checkers.settled.view import Check, View

DAY: Final = 86400.0
SIGNATURE: Final = "jws-kubeconfig-"


def namespaces(view: View) -> Iterator[str]:
    """Every namespace has an account for pods, and the certificates of the API server."""
    accounts = {meta_namespace_key(each) for each in view.of(ServiceAccount)}
    published = {
        each.metadata.namespace: each.data for each in view.of(ConfigMap) if each.metadata.name == PUBLISHED
    }
    for namespace in view.of(Namespace):
        name = namespace.metadata.name
        if f"{name}/default" not in accounts:
            yield f"namespace {name} has no default account"
        if name not in published or published[name] != published.get("kube-system"):
            yield f"namespace {name} does not have the certificates of the API server"
    if [{"ca.crt": each.spec.trust_bundle} for each in view.of(ClusterTrustBundle)] != [
        published.get("kube-system")
    ]:
        yield "no ClusterTrustBundle has the certificates of the API server"


def account_tokens(view: View) -> Iterator[str]:
    """Each token has an account. An unused token is invalid after a year, and deleted after another one."""
    accounts = {
        meta_namespace_key(each): [secret.name for secret in each.secrets] for each in view.of(ServiceAccount)
    }
    for secret in view.of(Secret):
        if secret.type != ACCOUNT_TOKEN:
            continue
        key, created = meta_namespace_key(secret), secret.metadata.creation_timestamp
        listed = accounts.get(f"{secret.metadata.namespace}/{secret.metadata.annotations[ACCOUNT_NAME]}")
        years = 0.0 if created is None else (view.now - to_seconds(created)) / (366 * DAY)
        is_old = years > 2 or (years > 1 and INVALID_SINCE not in secret.metadata.labels)
        if listed is None:
            yield f"token {key} has lost its account"
        elif not secret.data.get("token"):
            yield f"token {key} is empty"
        elif is_old and secret.metadata.name in listed:
            yield f"token {key} is still there, although nobody has used it for {years:.0f} years"


def join_tokens(view: View) -> Iterator[str]:
    """Tokens with which nodes can join are deleted when they expire. All others sign the description of the cluster."""
    tokens = [secret for secret in view.of(Secret) if secret.type == JOIN_TOKEN]
    for token in tokens:
        if expires_at(token.data.get("expiration", b"").decode()) < view.now:
            yield f"token {token.metadata.name} has expired"
    wanted = sorted(token.metadata.name.removeprefix(NAME_PREFIX) for token in tokens)
    for info in view.of(ConfigMap):
        found = sorted(name.removeprefix(SIGNATURE) for name in info.data if name.startswith(SIGNATURE))
        if info.metadata.name == "cluster-info" and found != wanted:
            yield f"the cluster's description is signed with {found} instead of {wanted}"


def roles(view: View) -> Iterator[str]:
    found = {role.metadata.name: role for role in view.of(ClusterRole)}
    if WHOLE in found:
        parts = [role for role in found.values() if SELECTED.items() <= role.metadata.labels.items()]
        if set(found[WHOLE].rules) != {rule for part in parts for rule in part.rules}:
            yield f"role {WHOLE} does not have the rules of its parts"


def certificates(view: View) -> Iterator[str]:
    """The cluster approves requests of nodes. Those for names need a Node that has them."""
    nodes = {node.metadata.name: node.metadata.creation_timestamp or "" for node in view.of(Node)}
    for each in view.of(CertificateSigningRequest):
        name, created = each.metadata.name, each.metadata.creation_timestamp or Time("")
        has_names = "server auth" in each.spec.usages
        is_approved = not has_names or nodes.get(name.rpartition("-")[0], "~") < created
        if each.spec.signer_name.startswith("kubernetes.io/") and is_approved and not each.status.certificate:
            yield f"request {name} has no certificate"
        if view.now - to_seconds(created) > DAY:
            yield f"request {name} was not deleted after a day"
    for request in view.of(PodCertificateRequest):
        if view.now - to_seconds(request.metadata.creation_timestamp or Time("")) > 20 * 60:
            yield f"PodCertificateRequest {request.metadata.name} was not deleted after 20 minutes"


def policies(view: View) -> Iterator[str]:
    for policy in view.of(ValidatingAdmissionPolicy):
        if policy.status.observed_generation != policy.metadata.generation:
            yield f"the types in policy {policy.metadata.name} were not checked"


def migrations(view: View) -> Iterator[str]:
    for each in view.of(StorageVersionMigration):
        if not any(has_condition(each.status.conditions, type_) for type_ in ("Succeeded", "Failed")):
            yield f"migration {each.metadata.name} has not ended"


CHECKS: Final[tuple[Check, ...]] = (
    namespaces,
    account_tokens,
    join_tokens,
    roles,
    certificates,
    policies,
    migrations,
)
