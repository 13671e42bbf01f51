"""A kubelet reads only what pods on its node need, and writes only under its own name."""

import pytest

from kube.api.releases.features import EnabledFeatureGates
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.certificates_v1 import PodCertificateRequest, PodCertificateRequestSpec
from kube.api.types.core_v1 import (
    ConfigMapVolumeSource,
    Container,
    CSIPersistentVolumeSource,
    ObjectReference,
    PersistentVolume,
    PersistentVolumeClaimVolumeSource,
    PersistentVolumeSpec,
    Pod,
    PodSpec,
    SecretReference,
    SecretVolumeSource,
    Volume,
)
from kube.api.types.resource_v1 import ResourceSlice, ResourceSliceSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.authentication.interface import build_node_user_info
from kube.apiserver.authorization.interface import (
    ALLOWED,
    NO_OPINION,
    Attributes,
    AuthorizationPendingError,
    Decision,
    retry_while_authorization_pending,
)
from kube.apiserver.authorization.node import NodeAuthorizer
from kube.apiserver.storage.interface import StoredObjectVersion

MIRROR = {"kubernetes.io/config.mirror": "x"}


def pod(name, node, *volumes, annotations=None):
    named = tuple(Volume(name=str(number), **volume) for number, volume in enumerate(volumes))
    spec = PodSpec(
        node_name=node, service_account_name="robot", containers=(Container(name="c"),), volumes=named
    )
    return Pod(metadata=ObjectMeta(name=name, namespace="ns", annotations=annotations or {}), spec=spec)


SECRET = {"secret": SecretVolumeSource(secret_name="s")}
CONFIG = {"config_map": ConfigMapVolumeSource(name="c")}
CLAIM = {"persistent_volume_claim": PersistentVolumeClaimVolumeSource(claim_name="claim")}
VOLUME = PersistentVolume(
    metadata=ObjectMeta(name="pv"),
    spec=PersistentVolumeSpec(
        claim_ref=ObjectReference(namespace="ns", name="claim"),
        csi=CSIPersistentVolumeSource(
            node_stage_secret_ref=SecretReference(namespace="ns", name="of-volume")
        ),
    ),
)
OBJECTS = {
    "pods": [pod("a", "n1", SECRET, CONFIG, CLAIM), pod("b", "n2", {"secret": SecretVolumeSource(secret_name="other")}), pod("m", "n1", {"secret": SecretVolumeSource(secret_name="stolen")}, annotations=MIRROR)],
    "persistentvolumes": [VOLUME],
    "resourceslices": [ResourceSlice(metadata=ObjectMeta(name=node), spec=ResourceSliceSpec(node_name=node)) for node in ("n1", "n2")],
    "podcertificaterequests": [PodCertificateRequest(metadata=ObjectMeta(name=name, namespace=namespace), spec=PodCertificateRequestSpec(node_name=node)) for namespace, name, node in (("default", "r", "n1"), ("ns", "r", "n2"), ("ns", "own", "n1"))],
}  # fmt: skip


class Cache:
    """A watch cache that is filled when it is first needed."""

    def __init__(self, objects):
        self.objects = objects
        self.is_cache_populated = False

    async def start(self):
        self.is_cache_populated = True

    def list_cached_entries_by_index(self, field, value, namespace):
        assert field == "spec.nodeName"
        return [
            StoredObjectVersion(b"", 1, each)
            for each in self.objects
            if each.spec.node_name == value and each.metadata.namespace == namespace
        ]

    def peek_all(self):
        return [StoredObjectVersion(b"", 1, each) for each in self.objects]

    def peek_by_namespaced_name(self, path):
        for entry in self.peek_all():
            meta = entry.object.metadata
            if f"{meta.namespace}/{meta.name}".removeprefix("/") == path:
                return entry
        return None


@pytest.fixture
def authorizer():
    caches = {plural: Cache(objects) for plural, objects in OBJECTS.items()}
    return NodeAuthorizer(lambda _, plural: caches[plural])


async def decide(authorizer, request, user="system:node:n1", groups=("system:nodes",)):
    """``request``: verb, resource/subresource with its group behind an @, name, and field selector."""
    verb, resource, name, selector = [*request.split(), "", ""][:4]
    resource, _, group = resource.partition("@")
    resource, _, subresource = resource.partition("/")
    namespace = {"leases": "kube-node-lease", "nodes": "", "persistentvolumes": "", "resourceslices": ""}.get(
        resource, "ns"
    )
    asked = Attributes(
        user=UserInfo(username=user, groups=groups),
        verb=verb, resource=resource, subresource=subresource, api_group=group, namespace=namespace,
        name=name.strip("-"), field_selector=selector,
    )  # fmt: skip
    return await retry_while_authorization_pending(lambda: authorizer.authorize(asked))


@pytest.mark.parametrize("request_", [
    "get secrets s", "list secrets - metadata.name=s", "watch configmaps c", "get persistentvolumeclaims claim", "get persistentvolumes pv",
    "get secrets of-volume", "create serviceaccounts/token robot", "get pods a", "list pods - spec.nodeName=n1", "patch pods/status a",
    "get nodes n1", "patch nodes/status n1", "update leases@coordination.k8s.io n1", "create leases@coordination.k8s.io -", "list services -",
    "create events -", "watch pods - metadata.name=a", "get serviceaccounts robot", "create csinodes@storage.k8s.io -", "get csinodes@storage.k8s.io n1",
    "create resourceslices@resource.k8s.io -", "update resourceslices@resource.k8s.io n1", "list resourceslices@resource.k8s.io - spec.nodeName=n1",
    "create podcertificaterequests@certificates.k8s.io -", "list podcertificaterequests@certificates.k8s.io - spec.nodeName=n1",
    "get podcertificaterequests@certificates.k8s.io own", "create tokenreviews@authentication.k8s.io -",
])  # fmt: skip
async def test_a_node_is_allowed_its_own_requests(authorizer, request_):
    assert (await decide(authorizer, request_)).decision is Decision.ALLOW


@pytest.mark.parametrize(("request_", "reason"), [
    ("get secrets other", "no relationship found between node 'n1' and this object"),
    ("get secrets stolen", "no relationship found between node 'n1' and this object"),
    ("list secrets -", "No Object name found"),
    ("update secrets s", "can only read resources of this type"),
    ("list persistentvolumeclaims claim", "can only get individual resources of this type"),
    ("create serviceaccounts/token other", "no relationship found between node 'n1' and this object"),
    ("get pods b", "no relationship found between node 'n1' and this object"),
    ("list pods -", "can only list/watch pods with spec.nodeName field selector"),
    ("list pods - spec.nodeName=n2", "can only list/watch pods with spec.nodeName field selector"),
    ("get nodes n2", "node 'n1' cannot read 'n2', only its own Node object"),
    ("list nodes -", "node 'n1' cannot read all nodes, only its own Node object"),
    ("update leases@coordination.k8s.io n2", "can only access node lease with the same name as the requesting node"),
    ("delete deployments@apps x", ""),
    ("delete nodes n1", ""),
    ("get services/proxy x", ""),
    ("get services@serving.knative.dev x", ""),
    ("get nodes/proxy n1", ""),
    ("get secrets/status s", "cannot read subresource"),
    ("get persistentvolumes/status pv", "cannot get subresource"),
    ("delete persistentvolumeclaims/status claim", "can only get/update/patch this type"),
    ("list serviceaccounts robot", "can only create tokens for individual service accounts"),
    ("get serviceaccounts/token robot", "can only create tokens for individual service accounts"),
    ("create serviceaccounts/token -", "can only create tokens for individual service accounts"),
    ("create serviceaccounts robot", "can only create token subresource of serviceaccount"),
    ("watch leases@coordination.k8s.io n1", "can only get, create, update, patch, or delete a node lease"),
    ("watch csinodes@storage.k8s.io n1", "can only get, create, update, patch, or delete a CSINode"),
    ("get csinodes/other@storage.k8s.io n1", "cannot authorize CSINode subresources"),
    ("get csinodes@storage.k8s.io n2", "can only access CSINode with the same name as the requesting node"),
    ("update resourceslices@resource.k8s.io n2", "no relationship found between node 'n1' and this object"),
    ("update resourceslices/status@resource.k8s.io n1", "cannot authorize ResourceSlice subresources"),
    ("get podcertificaterequests@certificates.k8s.io r", "no relationship found between node 'n1' and this object"),
    ("get podcertificaterequests/status@certificates.k8s.io r", "nodes may not access the status subresource of PodCertificateRequests"),
    ("delete podcertificaterequests@certificates.k8s.io r", "nodes may not delete podcertificaterequests"),
])  # fmt: skip
async def test_a_node_is_denied_other_requests(authorizer, request_, reason):
    verdict = await decide(authorizer, request_)
    assert (verdict.decision, verdict.reason) == (Decision.NO_OPINION, reason)


async def test_other_users_are_left_to_other_authorizers(authorizer):
    assert (await decide(authorizer, "get secrets s", groups=())).reason == ""
    assert (await decide(authorizer, "get secrets s", user="system:nodes")).reason == ""
    unknown = await decide(authorizer, "get secrets s", user="system:node:")
    assert unknown.reason == 'unknown node for user "system:node:"'


async def test_an_empty_cache_is_filled_first(authorizer):
    user = UserInfo(username="system:node:n1", groups=("system:nodes",))
    with pytest.raises(AuthorizationPendingError):
        authorizer.authorize(Attributes(user=user, verb="get", resource="secrets", namespace="ns", name="s"))


async def test_the_name_of_a_node_grants_nothing_without_its_group(authorizer):
    assert await decide(authorizer, "get secrets s", groups=()) == NO_OPINION


@pytest.mark.parametrize(
    ("group", "resource", "reason"),
    [
        ("", "secrets", "can only read namespaced"),
        ("coordination.k8s.io", "leases", "can only access leases in"),
    ],
)
def test_a_request_outside_of_its_namespace_is_refused(authorizer, group, resource, reason):
    asked = Attributes(
        user=build_node_user_info("n1"), verb="get", api_group=group, resource=resource, name="n1"
    )
    assert authorizer.authorize(asked).reason.startswith(reason)


async def test_without_feature_gates_a_node_lists_all_slices_but_gets_no_service_account():
    authorizer = NodeAuthorizer(None, EnabledFeatureGates())
    assert await decide(authorizer, "list resourceslices@resource.k8s.io -") == ALLOWED
    assert (
        await decide(authorizer, "get serviceaccounts robot")
    ).reason == "not allowed to get service accounts"
