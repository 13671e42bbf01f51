"""Finds the admission checks of the real cluster that its copy does not make. Does no I/O."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_ready
from kube.api.helpers.resources import Amounts, add_amounts, to_amounts
from kube.api.quota.usage import compute_object_quota_usage
from kube.api.resources import build_builtin_resource_table
from kube.api.types.admissionregistration_v1 import (
    MutatingAdmissionPolicy,
    MutatingAdmissionPolicyBinding,
    MutatingWebhookConfiguration,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding,
    ValidatingWebhookConfiguration,
)
from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.api.types.core_v1 import Namespace, Pod, ResourceQuota, Service
from kube.apimachinery.labels import matches_without_validation
from kube.apimachinery.serializer import encode
from kube.apiserver.admission.attributes import AdmissionAttributes
from kube.apiserver.admission.context import Operation
from kube.apiserver.admission.matching import rule_matches_request
from kube.scenarios.inputs.manifests import has_pods
from kube.scenarios.inputs.masking import MASK_PREFIX, MASKED_FIELDS
from kube.scenarios.inputs.origin import SourceCluster, register_crd_resources
from kube.scenarios.ledger import CLUSTER, Omission
from kube.scenarios.names import format_reference, object_reference
from kube.snapshots.admission_hooks import AdmissionHook, iter_admission_hooks
from kube.snapshots.marks import STAND_IN

_ADMISSION_KINDS: Final = (
    MutatingWebhookConfiguration,
    ValidatingWebhookConfiguration,
    MutatingAdmissionPolicy,
    MutatingAdmissionPolicyBinding,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding,
)
_PLUGIN_ANNOTATIONS: Final = ("scheduler.alpha.kubernetes.io/", "openshift.io/node-selector")
"""These annotations of a Namespace configure optional admission plugins. No dump shows whether those are on."""


def lacks_parameters(origin: SourceCluster | None, obj: Any) -> bool:
    """Returns whether the object is a policy of a dump that has no object of the policy's ``paramKind``."""
    if (
        not isinstance(obj, MutatingAdmissionPolicy | ValidatingAdmissionPolicy)
        or obj.spec.param_kind is None
    ):
        return False
    if origin is None or not origin.is_dump or obj not in origin.objects_of_kind(type(obj)):
        return False
    kinds = {each.kind for each in origin.stored.values() if STAND_IN not in each.metadata.annotations}
    return obj.spec.param_kind.kind not in {*kinds, *origin.listed_kinds}


def reads_masked_values(origin: SourceCluster | None, obj: Any) -> bool:
    """Returns whether the object is a policy that may read values which ``--save-dump`` has masked."""
    return (
        origin is not None
        and _is_policy_about(obj, MASKED_FIELDS)
        and any(MASK_PREFIX.encode() in each.value for each in origin.snapshot.contents.keys)
    )


def _is_policy_about(obj: Any, fields: Sequence[str]) -> bool:
    return isinstance(obj, MutatingAdmissionPolicy | ValidatingAdmissionPolicy) and bool(
        re.search(rf"[.?'\"]({'|'.join(fields)})\b", encode(obj.spec).decode())
    )


class SkippedAdmission:
    def __init__(self, origin: SourceCluster, objects: Sequence[Any], hooks: Sequence[AdmissionHook]) -> None:
        """``objects`` holds every object in the scenario. ``hooks`` are the webhooks and policies that don't run."""
        self._origin = origin
        self._hooks = (*origin.snapshot.contents.gaps.webhooks, *hooks)
        self._namespaces = {obj.metadata.name: obj for obj in reversed(objects) if isinstance(obj, Namespace)}
        self._table = build_builtin_resource_table()
        register_crd_resources(self._table, objects)
        self._replica_policies = [
            hook
            for obj in objects
            if _is_policy_about(obj, ("replicas", "parallelism"))
            for hook in iter_admission_hooks(obj)
        ]
        self._get_servers = cache(self._list_servers)

    @property
    def may_lack_hooks(self) -> bool:
        absent = {kind.__name__ for kind in _ADMISSION_KINDS if self._origin.may_lack(kind)}
        return bool(absent - {hook.kind for hook in self._hooks})

    def list_webhooks(self, pods: Sequence[Pod]) -> list[str]:
        """Returns the configurations of the webhooks that would see such pods start."""
        hooks = (
            hook for pod in pods for hook in self._find_pod_hooks(pod) if not self._explain_outage(hook, pod)
        )
        return sorted({_name_hook(hook) for hook in hooks if not hook.kind.endswith("Policy")})

    def check_pod(self, pod: Pod, last_admitted: str) -> Iterator[Omission]:
        """``last_admitted`` is the creationTimestamp of the dump's newest pod of the same template, or empty. That pod
        shows the effect of every webhook that existed by then. A policy's parameters may have changed since.
        """
        for hook in self._find_pod_hooks(pod):
            if outage := self._explain_outage(hook, pod):
                yield Omission("admission", f"{_name_hook(hook)} {outage}")
            elif hook.kind.endswith("Policy") or not hook.created or hook.created > last_admitted:
                yield _describe_hook(hook, "new pods")
        namespace = self._namespaces.get(pod.metadata.namespace)
        selected = {f"{key}={value}" for key, value in pod.spec.node_selector.items()}
        if not namespace:
            return
        for key, value in namespace.metadata.annotations.items():
            is_applied = bool(last_admitted)
            if key.endswith("/node-selector"):
                is_applied = selected.issuperset(value.replace(",", " ").split())
            if key.startswith(_PLUGIN_ANNOTATIONS) and not is_applied:
                yield Omission("admission", f"its namespace has the annotation {key}")

    def _explain_outage(self, hook: AdmissionHook, pod: Pod) -> str:
        """Returns why the webhook would not answer when this pod is replaced, or an empty string."""
        service = hook.required_service
        servers = service and self._get_servers(service.namespace, service.name, service.port or 443)
        if servers is None:
            return ""
        if not servers:
            return "has no ready server"
        is_server = any(each.metadata.uid == pod.metadata.uid for each in servers)
        is_on_one_node = len({each.spec.node_name for each in servers}) == 1
        return "must admit the replacement of its only server" if is_server and is_on_one_node else ""

    def _list_servers(self, namespace: str, name: str, port: int) -> list[Pod] | None:
        """Returns the ready pods behind a Service's port, or None if the dump does not show them."""
        for service in self._origin.objects_of_kind(Service):
            if (service.metadata.namespace, service.metadata.name) == (namespace, name):
                break
        else:
            return [] if "Service" in self._origin.listed_kinds else None
        if not service.spec.selector:
            return None
        if all(each.port != port for each in service.spec.ports):
            return []
        return [
            pod
            for pod in self._origin.objects_of_kind(Pod)
            if pod.metadata.namespace == namespace and is_pod_ready(pod)
            if matches_without_validation(service.spec.selector, pod.metadata.labels)
        ]

    def check_scaling(self, workloads: Iterable[Any]) -> Iterator[tuple[str, Omission]]:
        """Yields (subject, omission) for the workloads that a scenario scales."""
        for obj in workloads:
            for subresource in ("scale", ""):
                for hook in self._find_hooks(obj, "UPDATE", subresource):
                    yield object_reference(obj), _describe_hook(hook, "scaling")
            yield from self._check_replica_set(obj, "UPDATE")

    def _check_replica_set(self, workload: Any, operation: Operation) -> Iterator[tuple[str, Omission]]:
        if isinstance(workload, Deployment):
            metadata = replace(workload.metadata, labels=workload.spec.template.metadata.labels)
            for hook in self._find_hooks(ReplicaSet(metadata=metadata), operation):
                yield object_reference(workload), _describe_hook(hook, "its ReplicaSet")

    def check_untried_replicas(self, workload: Any) -> Iterator[Omission]:
        """``--fit`` computes a number of replicas that no request has asked for, so no policy has seen it."""
        requests: Sequence[tuple[Operation, str]] = (("CREATE", ""), ("UPDATE", ""), ("UPDATE", "scale"))
        for operation, subresource in requests:
            for hook in self._find_hooks(workload, operation, subresource, self._replica_policies):
                yield _describe_hook(hook, "the number of replicas")

    def check_evictions(self, pod_by_workload: Mapping[str, Pod]) -> Iterator[tuple[str, Omission]]:
        for name, pod in pod_by_workload.items():
            for hook in self._find_hooks(pod, "CREATE", "eviction"):
                yield name, _describe_hook(hook, "evictions")

    def check_manifests(self, objects: Sequence[Any]) -> Iterator[tuple[str, Omission]]:
        """Yields (subject, omission) for the objects that a scenario applies."""
        known = set(map(object_reference, self._origin.stored.values())) if objects else set()
        new = {name: obj for obj in objects if (name := object_reference(obj)) not in known}
        yield from self._check_quotas(list(new.values()))
        for obj in objects:
            name = object_reference(obj)
            if has_pods([obj]):
                for hook in self._find_hooks(obj, "CREATE" if name in new else "UPDATE"):
                    yield name, _describe_hook(hook, "the manifest")
                yield from self._check_replica_set(obj, "CREATE")
                yield from self._check_replica_set(obj, "UPDATE")
        if has_pods(objects) and self.may_lack_hooks:
            why = "the dump may lack webhooks or admission policies, which kube simulate --save-dump includes"
            yield CLUSTER, Omission("no-quotas", why)

    def _check_quotas(self, objects: Sequence[Any]) -> Iterator[tuple[str, Omission]]:
        """The copy counts only the objects that it has, so for other kinds the dump's own count decides."""
        added: dict[str, Amounts] = defaultdict(dict)
        for obj in objects:
            resource = self._table.by_api_version(obj.api_version, obj.kind)
            if resource is not None and self._origin.may_lack(type(obj)):
                add_amounts(
                    added[obj.metadata.namespace or "default"], compute_object_quota_usage(resource, obj, 0.0)
                )
        for quota in self._origin.objects_of_kind(ResourceQuota):
            hard = to_amounts(quota.status.hard)
            used = to_amounts(quota.status.used)
            for name, amount in added[quota.metadata.namespace].items():
                if name in hard and used.get(name, 0) + amount > hard[name]:
                    why = (
                        f"the new objects exceed {name}={quota.status.hard[name]}, unless they exist already"
                    )
                    yield object_reference(quota), Omission("admission", why)

    def _find_pod_hooks(self, pod: Pod) -> Iterator[AdmissionHook]:
        """Yields the hooks that may see one of the requests that a new pod needs to become ready."""
        yield from self._find_hooks(pod, "CREATE")
        yield from self._find_hooks(pod, "CREATE", "binding")
        yield from self._find_hooks(pod, "UPDATE", "status")

    def _find_hooks(
        self,
        obj: Any,
        operation: Operation,
        subresource: str = "",
        hooks: Sequence[AdmissionHook] | None = None,
    ) -> Iterator[AdmissionHook]:
        """Yields the hooks that may see the request, by default of those that are skipped. Their matchConditions are assumed to hold."""
        resource = self._table.by_api_version(obj.api_version, obj.kind)
        hooks = self._hooks if hooks is None else hooks
        if resource is None:
            return
        name = obj.metadata.namespace or "default"
        request = AdmissionAttributes(operation, resource, subresource, name, obj.metadata.name)
        namespace = self._namespaces.get(name)
        for hook in hooks:
            # A Binding, an Eviction or a Scale does not have the labels of its object.
            selectors = [
                (hook.match.object_selector, obj.metadata.labels if subresource in ("", "status") else {})
            ]
            if namespace is not None and STAND_IN not in namespace.metadata.annotations:
                labels = {**namespace.metadata.labels, "kubernetes.io/metadata.name": name}
                selectors.append((hook.match.namespace_selector, labels))
            is_selected = all(
                each is None or matches_without_validation(each, labels) for each, labels in selectors
            )
            if is_selected and any(
                rule_matches_request(rule, request, resource) for rule in hook.match.resource_rules
            ):
                yield hook


def _name_hook(hook: AdmissionHook) -> str:
    return format_reference("", hook.kind, hook.name)


def _describe_hook(hook: AdmissionHook, what: str) -> Omission:
    return Omission("admission", f"{_name_hook(hook)} checks {what}")
