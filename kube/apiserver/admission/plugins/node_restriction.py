"""NodeRestriction: a kubelet may modify only its own Node, the pods on that node, and objects that have the
node's name, such as its Lease.

The Node authorizer sees only a request's attributes, whereas this plugin also checks the objects' content.
Source of the semantics: plugin/pkg/admission/noderestriction.
"""

from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.csi_migration import find_csi_migrated_plugin
from kube.api.helpers.pods import MIRROR_POD_ANNOTATION
from kube.api.helpers.references import first_referenced_resource_type
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod, Volume
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.field import aggregate_error_messages
from kube.apimachinery.gofmt import quote
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import CachedObjectReader, Name, Stores, forbidden_error
from kube.apiserver.authorization.interface import (
    Attributes,
    Authorizer,
    Decision,
    retry_while_authorization_pending,
)
from kube.apiserver.authorization.node import NODE_LEASE_NAMESPACE, node_name_from_user
from kube.base.wire import certificate_request

_KUBELET_LABELS: Final = frozenset(
    (
        *("kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch"),
        *("topology.kubernetes.io/zone", "topology.kubernetes.io/region"),
        *("failure-domain.beta.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/region"),
        *("node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type"),
        *("beta.kubernetes.io/os", "beta.kubernetes.io/arch"),
    )
)
_KUBELET_LABEL_DOMAINS: Final = (".kubelet.kubernetes.io", ".node.kubernetes.io")
_KUBERNETES_DOMAINS: Final = (".kubernetes.io", ".k8s.io")
"""They include ``node-restriction.kubernetes.io``, whose labels administrators use to isolate nodes."""
_NODE_SIGNERS: Final = ("kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet")

Check = Callable[[AdmissionContext, str], Coroutine[Any, Any, None] | None]
"""A function that takes a request and a node name, and raises ApiError if that node may not make the request.
It returns a coroutine if it needs to look up an object.
"""


class NodeRestriction:
    name = "NodeRestriction"
    operations: frozenset[Operation] = frozenset(("CREATE", "UPDATE", "DELETE"))

    def __init__(self, stores: Stores, authorizer: Authorizer) -> None:
        self._authorizer = authorizer
        self._pods = CachedObjectReader(stores["", "pods"])
        self._nodes = CachedObjectReader(stores["", "nodes"])
        self._accounts = CachedObjectReader(stores["", "serviceaccounts"])
        self._claims = CachedObjectReader(stores["", "persistentvolumeclaims"])
        self._volumes = CachedObjectReader(stores["", "persistentvolumes"])
        self._drivers = CachedObjectReader(stores["storage.k8s.io", "csidrivers"])
        self._checks: Mapping[Name, Check] = {
            ("", "pods"): self._admit_pod_write,
            ("", "nodes"): _check_node_write,
            ("", "persistentvolumeclaims"): _check_pvc_write,
            ("", "serviceaccounts"): self._check_token_request,
            ("certificates.k8s.io", "certificatesigningrequests"): _check_csr_write,
            ("certificates.k8s.io", "podcertificaterequests"): self._check_pod_certificate_request,
            ("coordination.k8s.io", "leases"): _check_lease_write,
            ("resource.k8s.io", "resourceslices"): _check_resource_slice_write,
            ("storage.k8s.io", "csinodes"): _check_csi_node_write,
        }
        self.resources = frozenset(self._checks)

    def admit(self, ctx: AdmissionContext) -> Any:
        node = node_name_from_user(ctx.user)
        if node is None:
            return ctx.object
        if not node:
            raise forbidden_error(ctx, f"could not determine node from user {quote(ctx.user.username)}")
        check = self._checks[ctx.resource.group, ctx.resource.plural](ctx, node)
        return ctx.object if check is None else _await_check_and_return_object(check, ctx)

    def _admit_pod_write(self, ctx: AdmissionContext, node: str) -> Coroutine[Any, Any, None] | None:
        if ctx.subresource != "status":
            return self._check_non_status_pod_write(ctx, node)
        if why := _pod_status_update_error(ctx.object, ctx.old_object, node):
            raise forbidden_error(ctx, f"node {quote(node)} {why}")
        return None

    async def _check_non_status_pod_write(self, ctx: AdmissionContext, node: str) -> None:
        shown = quote(node)
        if ctx.subresource == "eviction":
            if (await self._pods.get_or_raise_not_found(ctx.namespace, ctx.name)).spec.node_name != node:
                raise forbidden_error(
                    ctx, f"node {node} can only evict pods with spec.nodeName set to itself"
                )
        elif ctx.subresource:
            why = f"unexpected pod subresource {quote(ctx.subresource)}, only 'status' and 'eviction' are allowed"
            raise forbidden_error(ctx, why)
        elif ctx.operation == "CREATE":
            await self._check_mirror_pod(ctx, node)
        elif ctx.operation != "DELETE":
            why = f"unexpected operation {quote(ctx.operation)}, node {shown} can only create and delete mirror pods"
            raise forbidden_error(ctx, why)
        elif ctx.old_object.spec.node_name != node:
            raise forbidden_error(ctx, f"node {shown} can only delete pods with spec.nodeName set to itself")

    async def _check_mirror_pod(self, ctx: AdmissionContext, node: str) -> None:
        pod: Pod = ctx.object
        shown = f"node {quote(node)}"
        if MIRROR_POD_ANNOTATION not in pod.metadata.annotations:
            why = f"pod does not have {quote(MIRROR_POD_ANNOTATION)} annotation, {shown} can only create mirror pods"
            raise forbidden_error(ctx, why)
        if pod.spec.node_name != node:
            raise forbidden_error(ctx, f"{shown} can only create pods with spec.nodeName set to itself")
        owners = pod.metadata.owner_references
        if len(owners) > 1:
            raise forbidden_error(
                ctx, f"{shown} can only create pods with a single owner reference set to itself"
            )
        if not owners or (owners[0].api_version, owners[0].kind, owners[0].name) != ("v1", "Node", node):
            raise forbidden_error(ctx, f"{shown} can only create pods with an owner reference set to itself")
        owner = owners[0]
        if not owner.controller:
            raise forbidden_error(
                ctx, f"{shown} can only create pods with a controller owner reference set to itself"
            )
        if owner.block_owner_deletion:
            raise forbidden_error(ctx, f"{shown} must not set blockOwnerDeletion on an owner reference")
        uid = (await self._nodes.get_or_raise_not_found("", node)).metadata.uid
        if owner.uid != uid:
            raise forbidden_error(ctx, f"node {node} UID mismatch: expected {owner.uid} got {uid}")
        if resource := first_referenced_resource_type(pod):
            raise forbidden_error(ctx, f"{shown} can not create pods that reference {resource}")

    async def _check_token_request(self, ctx: AdmissionContext, node: str) -> None:
        """Requires that the token is bound to a pod on this node."""
        if ctx.subresource != "token":
            return
        spec = ctx.object.spec
        bound = spec.bound_object_ref
        if bound is None or (bound.api_version, bound.kind) != ("v1", "Pod") or not bound.name:
            raise forbidden_error(ctx, "node requested token not bound to a pod")
        if not bound.uid:
            raise forbidden_error(ctx, "node requested token with a pod binding without a uid")
        pod: Pod = await self._pods.get_or_raise_not_found(ctx.namespace, bound.name)
        if pod.metadata.uid != bound.uid:
            why = (
                f"the UID in the bound object reference ({bound.uid}) does not match the UID in record. "
                "The object might have been deleted and then recreated"
            )
            raise forbidden_error(ctx, why)
        if pod.spec.node_name != node:
            raise forbidden_error(ctx, "node requested token bound to a pod scheduled on a different node")
        if "ServiceAccountNodeAudienceRestriction" in ctx.features:
            await self._check_audience(ctx, pod, spec.audiences)

    async def _check_audience(self, ctx: AdmissionContext, pod: Pod, audiences: tuple[str, ...]) -> None:
        """Raises ApiError unless one of the pod's volumes uses the requested token audience, or the node is
        authorized to request that audience.
        """
        if len(audiences) > 1:
            raise forbidden_error(ctx, "node may only request 0 or 1 audiences")
        audience, missing = "".join(audiences), []
        # Check projected volumes before CSI volumes, because that needs no other API objects.
        if any(_has_projected_token_for_audience(volume, audience) for volume in pod.spec.volumes):
            return
        for volume in pod.spec.volumes:
            try:
                if audience in await self._get_csi_driver_token_audiences(pod, volume):
                    return
            except ApiError as error:
                if not is_not_found(error):
                    raise
                missing.append(_format_not_found_message(error))
        if missing:
            why = aggregate_error_messages(missing)
            raise forbidden_error(ctx, f"error validating audience {quote(audience)}: {why}")
        asked = Attributes(
            user=ctx.user,
            verb="request-serviceaccounts-token-audience",
            api_version="v1",
            resource=audience,
            namespace=ctx.namespace,
            name=ctx.name,
        )
        verdict = await retry_while_authorization_pending(partial(self._authorizer.authorize, asked))
        if verdict.decision is not Decision.ALLOW:
            user, what = ctx.user.username, "to request tokens for this audience"
            why = f"{user} is not authorized {what}"
            if verdict.error:
                why = f"error authorizing {user} {what}: {verdict.error}"
            raise forbidden_error(ctx, f"audience {quote(audience)} not found in pod spec volume, {why}")

    async def _get_csi_driver_token_audiences(self, pod: Pod, volume: Volume) -> list[str]:
        """Returns the audiences of the tokens that the volume's CSI driver requests. Raises ApiError (404)."""
        source: Any = volume
        if (claim := volume.persistent_volume_claim) is not None or volume.ephemeral is not None:
            name = f"{pod.metadata.name}-{volume.name}" if claim is None else claim.claim_name
            bound = (await self._claims.get_or_raise_not_found(pod.metadata.namespace, name)).spec.volume_name
            source = (await self._volumes.get_or_raise_not_found("", bound)).spec
        plugin = source.csi or find_csi_migrated_plugin(source)
        if plugin is None:
            return []
        driver = await self._drivers.get_or_raise_not_found("", plugin.driver)
        return [each.audience for each in driver.spec.token_requests]

    async def _check_pod_certificate_request(self, ctx: AdmissionContext, node: str) -> None:
        if ctx.operation != "CREATE":
            raise forbidden_error(ctx, f"unexpected operation {ctx.operation}")
        spec, where = ctx.object.spec, f"{ctx.namespace}/{ctx.object.spec.pod_name}"
        if spec.node_name != node:
            asked, own = quote(spec.node_name), quote(node)
            why = f"PodCertificateRequest.Spec.NodeName={asked}, which is not the requesting node {own}"
            raise forbidden_error(ctx, why)
        pod: Pod = await self._pods.get_or_raise_not_found(ctx.namespace, spec.pod_name)
        if pod.spec.node_name != node:
            why = (
                f"pod {quote(where)} is not running on node {quote(node)} named in the PodCertificateRequest"
            )
            raise forbidden_error(ctx, why)
        if MIRROR_POD_ANNOTATION in pod.metadata.annotations:
            raise forbidden_error(ctx, f"pod {quote(where)} is a mirror pod")
        if spec.service_account_name != pod.spec.service_account_name:
            asked, real = quote(spec.service_account_name), quote(pod.spec.service_account_name)
            why = f"contains serviceAccountName ({asked}) that differs from running pod ({real})"
            raise forbidden_error(ctx, f"PodCertificateRequest for pod {quote(where)} {why}")
        await self._check_pod_certificate_uids(ctx, pod)
        if not _has_volume_for_signer(pod, spec.signer_name) and not await self._is_authorized_for_signer(
            ctx
        ):
            why = f"does not mount a podCertificate projected volume for signer {quote(spec.signer_name)}"
            raise forbidden_error(ctx, f"pod {quote(where)} {why}")

    async def _check_pod_certificate_uids(self, ctx: AdmissionContext, pod: Pod) -> None:
        """Signers trust these UIDs. A mismatch raises ApiError (500) rather than 403, as upstream, because a
        stale cache can cause it and a retry may succeed.
        """
        spec = ctx.object.spec
        node = await self._nodes.get_or_raise_not_found("", spec.node_name)
        account = await self._accounts.get_or_raise_not_found(ctx.namespace, spec.service_account_name)
        for kind, asked, real in (
            ("node", spec.node_uid, node.metadata.uid),
            ("pod", spec.pod_uid, pod.metadata.uid),
            ("service account", spec.service_account_uid, account.metadata.uid),
        ):
            if asked != real:
                where = quote(f"{ctx.namespace}/{spec.pod_name}")
                why = (
                    f"names {kind} UID {quote(asked)}, which differs from the running {kind} ({quote(real)})"
                )
                raise ApiError(500, "", f"PodCertificateRequest for pod {where} {why}")

    async def _is_authorized_for_signer(self, ctx: AdmissionContext) -> bool:
        """Returns whether the node has permission to use this signer for pods without a matching
        podCertificate volume.
        """
        asked = Attributes(
            user=ctx.user,
            verb="request-serviceaccounts-podcertificate-signer",
            api_group=ctx.resource.group,
            api_version=ctx.resource.version,
            resource=ctx.object.spec.signer_name.replace("/", ":"),
            namespace=ctx.namespace,
            name=ctx.object.spec.service_account_name,
        )
        return (
            await retry_while_authorization_pending(partial(self._authorizer.authorize, asked))
        ).decision is Decision.ALLOW


def _has_volume_for_signer(pod: Pod, signer: str) -> bool:
    return any(
        source.pod_certificate is not None and source.pod_certificate.signer_name == signer
        for volume in pod.spec.volumes
        if volume.projected is not None
        for source in volume.projected.sources
    )


def _format_not_found_message(error: ApiError) -> str:
    """Returns a "not found" message in the format of client-go's listers, such as `pod "web" not found`."""
    details = error.details
    assert details is not None
    return f"{'.'.join(filter(None, (details.kind.removesuffix('s'), details.group)))} {quote(details.name)} not found"


def _has_projected_token_for_audience(volume: Volume, audience: str) -> bool:
    return volume.projected is not None and any(
        source.service_account_token is not None and source.service_account_token.audience == audience
        for source in volume.projected.sources
    )


async def _await_check_and_return_object(check: Coroutine[Any, Any, None], ctx: AdmissionContext) -> Any:
    await check
    return ctx.object


def _pod_status_update_error(new: Pod, old: Pod, node: str) -> str:
    if old.spec.node_name != node:
        return "can only update pod status for pods with spec.nodeName set to itself"
    if old.metadata.labels != new.metadata.labels:
        return "cannot update labels through pod status"
    if old.status.resource_claim_statuses != new.status.resource_claim_statuses:
        return "cannot update resource claim statues"
    if old.status.extended_resource_claim_status != new.status.extended_resource_claim_status:
        return "cannot update extended resource claim status"
    return ""


def _check_node_write(ctx: AdmissionContext, node: str) -> None:
    shown, new, old = quote(node), ctx.object, ctx.old_object
    name = ctx.name or (new or old).metadata.name
    if name != node:
        raise forbidden_error(ctx, f"node {shown} is not allowed to modify node {quote(name)}")
    if ctx.operation == "CREATE":
        if new.spec.config_source is not None:
            raise forbidden_error(
                ctx, f"node {shown} is not allowed to create pods with a non-nil configSource"
            )
        if labels := _forbidden_labels(new.metadata.labels, {}):
            raise forbidden_error(
                ctx, f"node {shown} is not allowed to set the following labels: {', '.join(labels)}"
            )
    elif ctx.operation == "UPDATE":
        if new.spec.config_source is not None and new.spec.config_source != old.spec.config_source:
            why = f"node {shown} is not allowed to update configSource to a new non-nil configSource"
            raise forbidden_error(ctx, why)
        if new.spec.taints != old.spec.taints:
            raise forbidden_error(ctx, f"node {shown} is not allowed to modify taints")
        if new.metadata.owner_references != old.metadata.owner_references:
            raise forbidden_error(ctx, f"node {shown} is not allowed to modify ownerReferences")
        if labels := _forbidden_labels(new.metadata.labels, old.metadata.labels):
            raise forbidden_error(ctx, f"is not allowed to modify labels: {', '.join(labels)}")


def _forbidden_labels(new: Mapping[str, str], old: Mapping[str, str]) -> list[str]:
    """Returns the changed labels that a kubelet may not set. With such labels, a compromised node could
    attract other pods.
    """
    changed = {key for key, _ in new.items() ^ old.items()}
    return sorted(key for key in changed if _is_forbidden_label(key))


def _is_forbidden_label(label: str) -> bool:
    domain, slash, _ = label.partition("/")
    domain = f".{domain}" if slash else ""
    return (
        domain.endswith(_KUBERNETES_DOMAINS)
        and label not in _KUBELET_LABELS
        and not domain.endswith(_KUBELET_LABEL_DOMAINS)
    )


def _check_pvc_write(ctx: AdmissionContext, node: str) -> None:
    if ctx.subresource != "status":
        raise forbidden_error(ctx, "may only update PVC status")
    if _mask_resize_status(ctx.object) != _mask_resize_status(ctx.old_object):
        why = "is not allowed to update fields other than status.quantity and status.conditions"
        raise forbidden_error(ctx, f"node {quote(node)} {why}")


def _mask_resize_status(claim: PersistentVolumeClaim) -> PersistentVolumeClaim:
    status = replace(
        claim.status, capacity={}, conditions=(), allocated_resources={}, allocated_resource_statuses={}
    )
    return replace(
        claim, metadata=replace(claim.metadata, resource_version="", managed_fields=()), status=status
    )


def _check_csr_write(ctx: AdmissionContext, node: str) -> None:
    if ctx.operation != "CREATE" or ctx.object.spec.signer_name not in _NODE_SIGNERS:
        return
    if "AllowInsecureKubeletCertificateSigningRequests" in ctx.features:
        return
    try:
        name = certificate_request.parse_certificate_request(ctx.object.spec.request).common_name
    except ValueError as error:
        raise forbidden_error(ctx, f"unable to parse csr: {error}") from None
    if name != f"system:node:{node}":
        raise forbidden_error(ctx, f"can only create a node CSR with CN=system:node:{node}")


def _check_lease_write(ctx: AdmissionContext, node: str) -> None:
    if ctx.namespace != NODE_LEASE_NAMESPACE:
        raise forbidden_error(
            ctx, f"can only access leases in the {quote(NODE_LEASE_NAMESPACE)} system namespace"
        )
    if _get_object_name(ctx) != node:
        raise forbidden_error(ctx, "can only access node lease with the same name as the requesting node")


def _check_csi_node_write(ctx: AdmissionContext, node: str) -> None:
    if _get_object_name(ctx) != node:
        raise forbidden_error(ctx, "can only access CSINode with the same name as the requesting node")


def _check_resource_slice_write(ctx: AdmissionContext, node: str) -> None:
    obj = ctx.old_object if ctx.operation == "DELETE" else ctx.object
    if ctx.operation != "UPDATE" and obj.spec.node_name != node:
        verb = ctx.operation.lower()
        raise forbidden_error(
            ctx, f"can only {verb} ResourceSlice with the same NodeName as the requesting node"
        )


def _get_object_name(ctx: AdmissionContext) -> str:
    name: str = ctx.object.metadata.name if ctx.operation == "CREATE" else ctx.name
    return name
