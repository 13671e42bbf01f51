"""The Node authorizer: a kubelet may read only the objects that pods on its node need.

Upstream keeps a graph of which objects each node's pods use. Here the relationships are looked up on demand
in the watch cache, which indexes pods by node. Source of the semantics: plugin/pkg/auth/authorizer/node; the
page "Using Node Authorization".
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, Protocol

from kube.api.helpers import references
from kube.api.helpers.pods import MIRROR_POD_ANNOTATION
from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Pod
from kube.apimachinery import fields
from kube.apimachinery.gofmt import quote
from kube.apiserver.authentication.interface import NODE_PREFIX, NODES
from kube.apiserver.authorization.interface import (
    ALLOWED,
    NO_OPINION,
    Attributes,
    AuthorizationPendingError,
    AuthorizationVerdict,
    Decision,
)
from kube.apiserver.authorization.policy import NODE_RULES
from kube.apiserver.authorization.rbac import rule_allows
from kube.apiserver.storage.interface import StoredObjectVersion
from kube.base.cache import memoize

NODE_LEASE_NAMESPACE: Final = "kube-node-lease"


class ObjectCacheReader(Protocol):
    """The subset of ``storage.cacher.Cacher`` that the Node authorizer uses."""

    @property
    def is_cache_populated(self) -> bool: ...

    async def start(self) -> None: ...

    def peek_all(self, namespace: str = "") -> Sequence[StoredObjectVersion]: ...

    def list_cached_entries_by_index(
        self, field: str, value: str, namespace: str = ""
    ) -> Sequence[StoredObjectVersion]: ...

    def peek_by_namespaced_name(self, path: str) -> StoredObjectVersion | None: ...


Caches = Callable[[str, str], ObjectCacheReader]
"""Returns the watch cache for an API group and resource."""

_READ_VERBS: Final = frozenset(("get", "list", "watch"))
_SINGLE_OBJECT_VERBS: Final = frozenset(("get", "create", "update", "patch", "delete"))
_UPDATE_VERBS: Final = frozenset(("update", "patch"))

_POD_REFERENCE_GETTERS: Final[Mapping[str, Callable[[Pod], Iterable[str]]]] = frozendict(
    {
        "configmaps": references.pod_config_map_names,
        "persistentvolumeclaims": references.pod_pvc_names,
        "resourceclaims": references.pod_resource_claim_names,
        "secrets": references.pod_secret_names,
        "serviceaccounts": lambda pod: (pod.spec.service_account_name,),
    }
)


def node_name_from_user(user: UserInfo) -> str | None:
    """Returns the node name (possibly empty) if the user is a kubelet, otherwise None."""
    if NODES not in user.groups or not user.username.startswith(NODE_PREFIX):
        return None
    return user.username[len(NODE_PREFIX) :]


class NodeAuthorizer:
    def __init__(self, caches: Caches, features: EnabledFeatureGates = LATEST) -> None:
        self._caches = caches
        self._needs_selectors = "AuthorizeNodeWithSelectors" in features
        self._may_read_service_accounts = (
            "KubeletServiceAccountTokenForCredentialProviders" in features
            or "PodCertificateRequest" in features
        )
        self._checks: dict[tuple[str, str], Callable[[str, Attributes], AuthorizationVerdict]] = {
            ("", "secrets"): self._authorize_read,
            ("", "configmaps"): self._authorize_read,
            ("", "persistentvolumeclaims"): self._authorize_pvc,
            ("", "persistentvolumes"): self._authorize_get,
            ("resource.k8s.io", "resourceclaims"): self._authorize_get,
            ("storage.k8s.io", "volumeattachments"): self._authorize_get,
            ("", "serviceaccounts"): self._authorize_service_account,
            ("coordination.k8s.io", "leases"): _authorize_lease,
            ("storage.k8s.io", "csinodes"): _authorize_csi_node,
            ("resource.k8s.io", "resourceslices"): self._authorize_resource_slice,
            ("", "nodes"): _authorize_node,
            ("", "pods"): self._authorize_pod,
            ("certificates.k8s.io", "podcertificaterequests"): self._authorize_pod_certificate,
        }
        # without AuthorizeNodeWithSelectors, a kubelet may read all nodes and pods
        if not self._needs_selectors:
            del self._checks["", "nodes"], self._checks["", "pods"]

    def authorize(self, attributes: Attributes) -> AuthorizationVerdict:
        node = node_name_from_user(attributes.user)
        if node is None:
            return NO_OPINION
        if not node:
            return _no_opinion(f"unknown node for user {quote(attributes.user.username)}")
        if attributes.resource_request:
            check = self._checks.get((attributes.api_group, attributes.resource))
            if check is not None:
                return check(node, attributes)
            return _authorize_by_static_rules(
                attributes.verb, attributes.api_group, attributes.resource, attributes.subresource
            )
        return NO_OPINION

    # -- objects that pods need

    def _authorize_read(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        if attributes.verb not in _READ_VERBS:
            return _no_opinion("can only read resources of this type")
        if attributes.subresource:
            return _no_opinion("cannot read subresource")
        if not attributes.namespace:
            return _no_opinion("can only read namespaced object of this type")
        return self._authorize_if_used_by_node(node, attributes)

    def _authorize_get(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        if attributes.verb != "get":
            return _no_opinion("can only get individual resources of this type")
        if attributes.subresource:
            return _no_opinion("cannot get subresource")
        return self._authorize_if_used_by_node(node, attributes)

    def _authorize_pvc(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        if attributes.subresource != "status":
            return self._authorize_get(node, attributes)
        if attributes.verb not in _UPDATE_VERBS:
            return _no_opinion("can only get/update/patch this type")
        return self._authorize_if_used_by_node(node, attributes)

    def _authorize_service_account(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        if attributes.verb == "get" and not attributes.subresource:
            if not self._may_read_service_accounts:
                return _no_opinion("not allowed to get service accounts")
            return self._authorize_read(node, attributes)
        if attributes.verb != "create" or not attributes.name:
            return _no_opinion("can only create tokens for individual service accounts")
        if attributes.subresource != "token":
            return _no_opinion("can only create token subresource of serviceaccount")
        return self._authorize_if_used_by_node(node, attributes)

    def _authorize_pod(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        verb = attributes.verb
        match attributes.subresource:
            case "" if verb == "get":
                return self._authorize_if_used_by_node(node, attributes)
            case "" if verb in _READ_VERBS:
                if _field_selector_requires_value(attributes, "spec.nodeName", node):
                    return ALLOWED
                if _requested_object_name(attributes):
                    return self._authorize_if_used_by_node(node, attributes)
                return _no_opinion("can only list/watch pods with spec.nodeName field selector")
            case "" if verb in (
                "create",
                "delete",
            ):  # the NodeRestriction admission plugin limits this to the node's mirror pods
                return ALLOWED
            case "status" if verb in _UPDATE_VERBS:
                return ALLOWED
            case "eviction" if verb == "create":
                return ALLOWED
        return NO_OPINION

    def _authorize_resource_slice(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        verb = attributes.verb
        if attributes.subresource:
            return _no_opinion("cannot authorize ResourceSlice subresources")
        if verb == "create":
            return ALLOWED
        if verb in _SINGLE_OBJECT_VERBS:
            return self._authorize_if_used_by_node(node, attributes)
        if not self._needs_selectors or _field_selector_requires_value(attributes, "spec.nodeName", node):
            return ALLOWED
        return _no_opinion("can only list/watch/deletecollection resourceslices with nodeName field selector")

    def _authorize_pod_certificate(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        verb = attributes.verb
        if attributes.subresource:
            return _no_opinion("nodes may not access the status subresource of PodCertificateRequests")
        if verb == "create":
            return ALLOWED
        if verb == "get":
            return self._authorize_if_used_by_node(node, attributes)
        if verb not in _READ_VERBS:
            return _no_opinion(f"nodes may not {verb} podcertificaterequests")
        if _field_selector_requires_value(attributes, "spec.nodeName", node):
            return ALLOWED
        return _no_opinion("can only list/watch podcertificaterequests with nodeName field selector")

    # -- relationships between nodes and objects

    def _authorize_if_used_by_node(self, node: str, attributes: Attributes) -> AuthorizationVerdict:
        name = _requested_object_name(attributes)
        if not name:
            return _no_opinion("No Object name found")
        if self._is_related_to_node(
            node, attributes.api_group, attributes.resource, attributes.namespace, name
        ):
            return ALLOWED
        return _no_opinion(f"no relationship found between node '{node}' and this object")

    def _is_related_to_node(self, node: str, group: str, resource: str, namespace: str, name: str) -> bool:
        if resource == "pods":
            return any(pod.metadata.name == name for pod in self._pods_on_node(node, namespace))
        if resource == "persistentvolumes":
            volume = self._get_cached_object(group, resource, name)
            return volume is not None and self._node_uses_volume(node, volume)
        # For resources that pods don't reference, check whether the object's own spec.nodeName is this node.
        if resource not in _POD_REFERENCE_GETTERS:
            found = self._get_cached_object(group, resource, f"{namespace}/{name}" if namespace else name)
            return found is not None and found.spec.node_name == node
        names = _POD_REFERENCE_GETTERS[resource]
        if any(
            name in names(pod)
            for pod in self._pods_on_node(node, namespace)
            if MIRROR_POD_ANNOTATION not in pod.metadata.annotations
        ):
            return True
        return resource == "secrets" and any(
            (namespace, name) in references.pv_secret_refs(entry.object)
            and self._node_uses_volume(node, entry.object)
            for entry in self._get_synced_cache("", "persistentvolumes").peek_all()
        )

    def _node_uses_volume(self, node: str, volume: Any) -> bool:
        claim = volume.spec.claim_ref
        return claim is not None and any(
            claim.name in references.pod_pvc_names(pod) for pod in self._pods_on_node(node, claim.namespace)
        )

    def _pods_on_node(self, node: str, namespace: str) -> Iterable[Pod]:
        return (
            entry.object
            for entry in self._get_synced_cache("", "pods").list_cached_entries_by_index(
                "spec.nodeName", node, namespace
            )
        )

    def _get_cached_object(self, group: str, resource: str, path: str) -> Any:
        entry = self._get_synced_cache(group, resource).peek_by_namespaced_name(path)
        return None if entry is None else entry.object

    def _get_synced_cache(self, group: str, resource: str) -> ObjectCacheReader:
        """Returns a resource's watch cache. Raises AuthorizationPendingError if the cache has not been filled yet."""
        cache = self._caches(group, resource)
        if not cache.is_cache_populated:
            raise AuthorizationPendingError(cache.start)
        return cache


@memoize(256)
def _authorize_by_static_rules(
    verb: str, group: str, resource: str, subresource: str
) -> AuthorizationVerdict:
    """Authorizes a request by the fixed RBAC rules for kubelets (``NODE_RULES``). Most such requests are for Events."""
    wanted = Attributes(
        user=UserInfo(), verb=verb, api_group=group, resource=resource, subresource=subresource
    )
    return ALLOWED if any(rule_allows(rule, wanted) for rule in NODE_RULES) else NO_OPINION


# -- objects named after the node (the NodeRestriction admission plugin checks their content)


def _authorize_lease(node: str, attributes: Attributes) -> AuthorizationVerdict:
    if attributes.verb not in _SINGLE_OBJECT_VERBS:
        return _no_opinion("can only get, create, update, patch, or delete a node lease")
    if attributes.namespace != NODE_LEASE_NAMESPACE:
        return _no_opinion(f"can only access leases in the {quote(NODE_LEASE_NAMESPACE)} system namespace")
    if attributes.verb != "create" and attributes.name != node:
        return _no_opinion("can only access node lease with the same name as the requesting node")
    return ALLOWED


def _authorize_csi_node(node: str, attributes: Attributes) -> AuthorizationVerdict:
    if attributes.verb not in _SINGLE_OBJECT_VERBS:
        return _no_opinion("can only get, create, update, patch, or delete a CSINode")
    if attributes.subresource:
        return _no_opinion("cannot authorize CSINode subresources")
    if attributes.verb != "create" and attributes.name != node:
        return _no_opinion("can only access CSINode with the same name as the requesting node")
    return ALLOWED


def _authorize_node(node: str, attributes: Attributes) -> AuthorizationVerdict:
    verb = attributes.verb
    if attributes.subresource == "status":
        return ALLOWED if verb in _UPDATE_VERBS else NO_OPINION
    if attributes.subresource:
        return NO_OPINION
    if verb == "create" or verb in _UPDATE_VERBS:
        return ALLOWED
    if verb not in _READ_VERBS:
        return NO_OPINION
    name = _requested_object_name(attributes)
    if name == node:
        return ALLOWED
    what = f"'{name}'" if name else "all nodes"
    return _no_opinion(f"node '{node}' cannot read {what}, only its own Node object")


def _requested_object_name(attributes: Attributes) -> str:
    """Returns the requested object's name. For a list or watch, it is taken from the field selector."""
    return attributes.name or _required_field_value(attributes, "metadata.name") or ""


def _field_selector_requires_value(attributes: Attributes, field: str, value: str) -> bool:
    return _required_field_value(attributes, field) == value


def _required_field_value(attributes: Attributes, field: str) -> str | None:
    """Returns the value that the field selector requires for `field`, or None if it requires no exact value."""
    try:
        return fields.parse_field_selector(attributes.field_selector).requires_exact_match(field)
    except fields.FieldSelectorError:
        return None


def _no_opinion(reason: str) -> AuthorizationVerdict:
    return AuthorizationVerdict(Decision.NO_OPINION, reason)
