"""Finds the admission checks of the real cluster that its copy does not make. Does no I/O."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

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
from kube.api.types.core_v1 import Namespace, Pod, ResourceQuota
from kube.apimachinery.labels import matches_without_validation
from kube.apiserver.admission.attributes import AdmissionAttributes
from kube.apiserver.admission.context import Operation
from kube.apiserver.admission.matching import rule_matches_request
from kube.simulation.scenario.inputs.manifests import has_pods
from kube.simulation.scenario.inputs.origin import SourceCluster, register_crd_resources
from kube.simulation.scenario.ledger import CLUSTER, Omission
from kube.simulation.scenario.names import format_reference, object_reference
from kube.snapshots.admission_hooks import AdmissionHook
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


class SkippedAdmission:
    def __init__(self, origin: SourceCluster, objects: Sequence[Any], hooks: Sequence[AdmissionHook]) -> None:
        """``objects`` holds every object in the scenario. ``hooks`` are the webhooks and policies that don't run."""
        self._origin = origin
        self._hooks = (*origin.snapshot.contents.gaps.webhooks, *hooks)
        self._namespaces = {obj.metadata.name: obj for obj in reversed(objects) if isinstance(obj, Namespace)}
        self._table = build_builtin_resource_table()
        register_crd_resources(self._table, objects)

    def check_pod(self, pod: Pod, last_admitted: str) -> Iterator[Omission]:
        """``last_admitted`` is the creationTimestamp of the dump's newest pod of the same template, or empty. That pod
        shows the effect of every hook that existed by then.
        """
        for hook in self._find_hooks(pod, "CREATE"):
            if not hook.created or hook.created > last_admitted:
                yield _describe_hook(hook, "new pods")
        namespace = self._namespaces.get(pod.metadata.namespace)
        selected = {f"{key}={value}" for key, value in pod.spec.node_selector.items()}
        for key, value in namespace.metadata.annotations.items() if namespace else ():
            is_applied = bool(last_admitted)
            if key.endswith("/node-selector"):
                is_applied = selected.issuperset(value.replace(",", " ").split())
            if key.startswith(_PLUGIN_ANNOTATIONS) and not is_applied:
                yield Omission("admission", f"its namespace has the annotation {key}")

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
        absent = {kind.__name__ for kind in _ADMISSION_KINDS if self._origin.may_lack(kind)}
        if has_pods(objects) and absent - {hook.kind for hook in self._hooks}:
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

    def _find_hooks(self, obj: Any, operation: Operation, subresource: str = "") -> Iterator[AdmissionHook]:
        """Yields the hooks that may see the request. Their matchConditions are assumed to hold."""
        resource = self._table.by_api_version(obj.api_version, obj.kind)
        if resource is None or not self._hooks:
            return
        name = obj.metadata.namespace or "default"
        request = AdmissionAttributes(operation, resource, subresource, name, obj.metadata.name)
        namespace = self._namespaces.get(name)
        for hook in self._hooks:
            # An Eviction does not have the labels of its pod.
            selectors = [(hook.match.object_selector, {} if subresource else obj.metadata.labels)]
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


def _describe_hook(hook: AdmissionHook, what: str) -> Omission:
    return Omission("admission", f"{format_reference('', hook.kind, hook.name)} checks {what}")
