"""A node writes only what belongs to it, and gets credentials only for its own pods."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from msgspec import convert

from kube.api.releases.features import resolve_features
from kube.api.resources import build_builtin_resource_table
from kube.api.types.authentication_v1 import BoundObjectReference, TokenRequest, TokenRequestSpec
from kube.api.types.certificates_v1 import PodCertificateRequest, PodCertificateRequestSpec
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import (
    CSIPersistentVolumeSource,
    LocalObjectReference,
    Node,
    NodeConfigSource,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimCondition,
    Pod,
    PodExtendedResourceClaimStatus,
    PodResourceClaimStatus,
    PodSpec,
    ServiceAccount,
    Volume,
)
from kube.api.types.policy_v1 import Eviction
from kube.api.types.resource_v1 import ResourceSlice
from kube.api.types.storage_v1 import CSIDriver, CSINode
from kube.apimachinery.errors import ApiError, internal_error
from kube.apimachinery.meta.v1 import ManagedFieldsEntry, ObjectMeta, OwnerReference
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.node_restriction import NodeRestriction
from kube.apiserver.authentication.interface import build_node_user_info
from kube.apiserver.authorization.interface import Attributes
from kube.apiserver.storage.errors import StorageKeyNotFoundError
from kube.base.chance import SeededRandom
from tests.apiserver.admission.test_certificates import request as build_csr
from tests.permissions import Permissions
from tests.variants import vary

TABLE = build_builtin_resource_table()
META = ObjectMeta(name="n", namespace="ns", uid="1")
NODE, ACCOUNT, POD = (
    Node(metadata=META),
    ServiceAccount(metadata=META),
    Pod(metadata=META, spec=PodSpec(node_name="n")),
)
FOREIGN = vary(POD, spec={"node_name": "m"})
OWNER = OwnerReference(api_version="v1", kind="Node", name="n", uid="1", controller=True)
MIRROR = vary(
    POD, metadata={"annotations": {"kubernetes.io/config.mirror": "x"}, "owner_references": (OWNER,)}
)
CLAIM = PersistentVolumeClaim(metadata=META)
ON_ACCOUNT = {"user": build_node_user_info("n"), "api_version": "v1", "namespace": "ns", "name": "n"}
RIGHTS = Permissions(
    Attributes(verb="request-serviceaccounts-token-audience", resource="granted", **ON_ACCOUNT),
    Attributes(
        verb="request-serviceaccounts-podcertificate-signer",
        api_group="certificates.k8s.io",
        resource="example.com:granted",
        **ON_ACCOUNT,
    ),
)


def build_store(resource, objects):
    """Its cache is empty, and it fails to read the name `unreadable`."""

    async def get(key):
        namespace, name = key
        if name == "unreadable":
            raise internal_error("the store is down")
        for each in objects:
            is_there = not resource.namespaced or each.metadata.namespace == namespace
            if is_there and (each.kind, each.metadata.name) == (resource.kind, name):
                return SimpleNamespace(object=each)
        raise StorageKeyNotFoundError(name.encode())

    storage = SimpleNamespace(memoized_results={}, is_cache_populated=True, get_cached_entry={}.get, get=get)
    return SimpleNamespace(
        resource=resource, storage=storage, storage_key_without_validation=lambda *key: key
    )


async def check(refusal, request, new, old=None, *, stored=(), node="n", gates=None):
    """The request, such as `UPDATE pods/status`, is refused with this message, or admitted if that is empty."""
    operation, path = request.split()
    plural, _, subresource = path.partition("/")
    stores = {(each.group, each.plural): build_store(each, (*stored, NODE, ACCOUNT)) for each in TABLE}
    ctx = AdmissionContext(
        build_node_user_info(node),
        next(each for each in TABLE if each.plural == plural),
        0.0,
        SeededRandom(1),
        namespace=(new or old).metadata.namespace,
        name=(new or old).metadata.name,
        subresource=subresource,
        operation=operation,
        object=new,
        old_object=old,
        features=resolve_features(None, gates),
    )
    with pytest.raises(ApiError, match=refusal) if refusal else nullcontext():
        if asyncio.iscoroutine(result := NodeRestriction(stores, RIGHTS).admit(ctx)):
            await result


def owned_by(*owners):
    return vary(MIRROR, metadata={"owner_references": owners})


def labelled(obj, *keys):
    return vary(obj, metadata={"labels": dict.fromkeys(keys, "")})


CONFIGURED = vary(NODE, spec={"config_source": NodeConfigSource()})
RESIZED = vary(
    CLAIM,
    metadata={"resource_version": "2", "managed_fields": (ManagedFieldsEntry(manager="kubelet"),)},
    status={
        "conditions": (PersistentVolumeClaimCondition(type="Resizing"),),
        "allocated_resources": {"storage": "1"},
        "allocated_resource_statuses": {"storage": "NodeResizeInProgress"},
    },
)
SLICE = vary(ResourceSlice(), spec={"node_name": "m"})
CSR = vary(build_csr(), spec={"signer_name": "kubernetes.io/kubelet-serving"})


@pytest.mark.parametrize(("request_", "new", "old", "refusal"), [
    ("CREATE pods", MIRROR, None, ""),
    ("CREATE pods", owned_by(OWNER, OWNER), None, "a single owner reference"),
    ("CREATE pods", owned_by(vary(OWNER, name="m")), None, "an owner reference set to itself"),
    ("CREATE pods", owned_by(vary(OWNER, block_owner_deletion=True)), None, "must not set blockOwnerDeletion"),
    ("CREATE pods", vary(MIRROR, spec={"image_pull_secrets": (LocalObjectReference(name="s"),)}), None, "reference secrets"),
    ("DELETE pods", None, FOREIGN, "can only delete pods with spec.nodeName"),
    ("UPDATE pods/status", FOREIGN, FOREIGN, "can only update pod status"),
    ("UPDATE pods/status", labelled(POD, "a"), POD, "cannot update labels"),
    ("UPDATE pods/status", vary(POD, status={"resource_claim_statuses": (PodResourceClaimStatus(),)}), POD, "update resource claim"),
    ("UPDATE pods/status", vary(POD, status={"extended_resource_claim_status": PodExtendedResourceClaimStatus()}), POD, "update extended resource claim"),
    ("CREATE nodes", labelled(NODE, "a", "kubernetes.io/os", "node.kubernetes.io/a"), None, ""),
    ("CREATE nodes", labelled(NODE, "node-restriction.kubernetes.io/a"), None, "not allowed to set the following labels"),
    ("CREATE nodes", CONFIGURED, None, "non-nil configSource"),
    ("UPDATE nodes", CONFIGURED, NODE, "non-nil configSource"),
    ("UPDATE nodes", CONFIGURED, CONFIGURED, ""),
    ("UPDATE nodes", NODE, CONFIGURED, ""),
    ("DELETE nodes", None, NODE, ""),
    ("UPDATE persistentvolumeclaims", CLAIM, CLAIM, "may only update PVC status"),
    ("UPDATE persistentvolumeclaims/status", vary(CLAIM, status={"capacity": {"storage": "1"}}), CLAIM, ""),
    ("UPDATE persistentvolumeclaims/status", RESIZED, CLAIM, ""),
    ("UPDATE persistentvolumeclaims/status", vary(CLAIM, status={"phase": "Lost"}), CLAIM, "not allowed to update fields"),
    ("CREATE serviceaccounts", ACCOUNT, None, ""),
    ("CREATE certificatesigningrequests", CSR, None, "CN=system:node:n"),
    ("CREATE certificatesigningrequests", build_csr(), None, ""),
    ("DELETE certificatesigningrequests", None, CSR, ""),
    ("CREATE leases", Lease(metadata=META), None, "system namespace"),
    ("CREATE leases", Lease(metadata=ObjectMeta(name="m", namespace="kube-node-lease")), None, "the same name"),
    ("CREATE csinodes", CSINode(metadata=META), None, ""),
    ("CREATE csinodes", CSINode(metadata=ObjectMeta(name="m")), None, "the same name"),
    ("CREATE resourceslices", vary(SLICE, spec={"node_name": "n"}), None, ""),
    ("DELETE resourceslices", None, SLICE, "the same NodeName"),
    ("UPDATE resourceslices", SLICE, SLICE, ""),  # the authorizer checks updates
    ("DELETE podcertificaterequests", None, PodCertificateRequest(), "unexpected operation"),
])  # fmt: skip
async def test_a_node_writes_only_its_own_objects_and_fields(request_, new, old, refusal):
    await check(refusal, request_, new, old)


async def test_a_node_needs_a_name():
    await check("could not determine node", "DELETE pods", None, Pod(metadata=META), node="")


async def test_a_gate_lets_a_node_request_a_certificate_for_any_name():
    gates = {"AllowInsecureKubeletCertificateSigningRequests": True}
    await check("", "CREATE certificatesigningrequests", CSR, gates=gates)


@pytest.mark.parametrize(("pod", "refusal"), [(POD, ""), (FOREIGN, "can only evict pods")])
async def test_a_node_evicts_only_its_own_pods(pod, refusal):
    await check(refusal, "CREATE pods/eviction", Eviction(metadata=META), stored=[pod])


def token(*audiences, **bound):
    reference = vary(BoundObjectReference(api_version="v1", kind="Pod", name="n", uid="1"), **bound)
    return TokenRequest(metadata=META, spec=TokenRequestSpec(audiences=audiences, bound_object_ref=reference))


def mounting(*sources):
    volumes = tuple(convert({"name": "v", **source}, Volume) for source in sources)
    return vary(POD, spec={"volumes": volumes, "service_account_name": "n"})


DRIVER = convert({"metadata": {"name": "d"}, "spec": {"tokenRequests": [{"audience": "vault"}]}}, CSIDriver)
BOUND = vary(CLAIM, metadata={"name": "n-v"}, spec={"volume_name": "n"})
VOLUME = vary(PersistentVolume(metadata=META), spec={"csi": CSIPersistentVolumeSource(driver="d")})


@pytest.mark.parametrize(("asked", "pod", "refusal"), [
    (token(kind="Secret"), POD, "not bound to a pod"),
    (token(name=""), POD, "not bound to a pod"),
    (token(uid=""), POD, "without a uid"),
    (token(uid="2"), POD, "does not match the UID in record"),
    (token(), FOREIGN, "on a different node"),
    (token("va", "ult"), mounting({"csi": {"driver": "d"}}), "0 or 1 audiences"),
    (token("other"), mounting({"csi": {"driver": "d"}}), "system:node:n is not authorized"),
    (token("granted"), POD, ""),
    (token("vault"), mounting({"csi": {"driver": "gone"}}, {"csi": {"driver": "d"}}), ""),
    (token("vault"), mounting({"csi": {"driver": "gone"}}), 'csidriver.storage.k8s.io "gone" not found'),
    (token("vault"), mounting({"csi": {"driver": "unreadable"}}), "the store is down"),
    (token("vault"), mounting({"ephemeral": {}}), ""),
    (token("vault"), mounting({"persistentVolumeClaim": {"claimName": "n-v"}}), ""),
    (token("vault"), mounting({"persistentVolumeClaim": {"claimName": "n"}}), 'persistentvolume "" not found'),
])  # fmt: skip
async def test_a_token_is_bound_to_a_pod_of_the_node_that_needs_its_audience(asked, pod, refusal):
    await check(refusal, "CREATE serviceaccounts/token", asked, stored=[pod, DRIVER, CLAIM, BOUND, VOLUME])


async def test_a_gate_lets_a_node_request_any_audience():
    gates = {"ServiceAccountNodeAudienceRestriction": False}
    await check("", "CREATE serviceaccounts/token", token("vault"), stored=[POD], gates=gates)


SIGNED = mounting(
    {"emptyDir": {}}, {"projected": {"sources": [{"podCertificate": {"signerName": "a.io/b"}}]}}
)
IDENTITY = PodCertificateRequestSpec(
    signer_name="a.io/b",
    pod_name="n",
    pod_uid="1",
    node_name="n",
    node_uid="1",
    service_account_name="n",
    service_account_uid="1",
)


@pytest.mark.parametrize(
    ("changes", "pod", "refusal"),
    [
        ({}, SIGNED, ""),
        ({"signer_name": "example.com/granted"}, SIGNED, ""),
        ({"signer_name": "example.com/x"}, SIGNED, "does not mount a podCertificate projected volume"),
        ({"node_name": "m"}, SIGNED, "not the requesting node"),
        ({"service_account_name": "m"}, SIGNED, "contains serviceAccountName"),
        ({"node_uid": "2"}, SIGNED, 'names node UID "2"'),
        ({"pod_uid": "2"}, SIGNED, 'for pod "ns/n" names pod UID "2"'),
        ({"service_account_uid": "2"}, SIGNED, 'names service account UID "2"'),
        ({}, FOREIGN, "is not running on node"),
        ({}, MIRROR, 'pod "ns/n" is a mirror pod'),
    ],
)
async def test_a_pod_certificate_names_a_pod_of_the_node_and_a_mounted_or_granted_signer(
    changes, pod, refusal
):
    request = PodCertificateRequest(metadata=META, spec=vary(IDENTITY, **changes))
    await check(refusal, "CREATE podcertificaterequests", request, stored=[pod])
