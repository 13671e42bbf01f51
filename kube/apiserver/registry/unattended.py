"""Warnings for clients that create an object whose controller is disabled."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec import Struct

from kube.api.helpers.jobs import external_manager
from kube.api.helpers.legacy_tokens import TYPE
from kube.api.helpers.pods import has_ephemeral_volume


def _always(_: Any) -> bool:
    return True


class Unattended(Struct, frozen=True):
    """A controller and the consequence of disabling it. ``concerns`` returns whether a given object needs the
    controller.
    """

    controller: str
    consequence: str
    concerns: Callable[[Any], bool] = _always

    @property
    def warning(self) -> str:
        return f"the controller {self.controller} is disabled: {self.consequence}"


_NO_PODS: Final = "no pods will be created"


def _has_selector(service: Any) -> bool:
    return bool(service.spec.selector) and service.spec.type != "ExternalName"


def _has_claim_templates(pod: Any) -> bool:
    claims = pod.spec.resource_claims
    return bool(claims) and any(each.resource_claim_template_name is not None for each in claims)


UNATTENDED: Final[Mapping[tuple[str, str], tuple[Unattended, ...]]] = {
    ("", "endpoints"): (Unattended("endpointslicemirroring", "no EndpointSlice will show these endpoints"),),
    ("", "namespaces"): (Unattended("namespace", "the namespace can't be deleted"),),
    ("", "persistentvolumeclaims"): (Unattended("persistentvolume-binder", "the PVC will stay Pending"),),
    ("", "persistentvolumes"): (Unattended("persistentvolume-binder", "no PVC will be bound to the volume"),),
    ("", "pods"): (
        Unattended("resourceclaim", "the pod will wait for its devices", _has_claim_templates),
        Unattended("ephemeral-volume", "the pod will wait for its ephemeral volumes", has_ephemeral_volume),
    ),
    ("", "replicationcontrollers"): (Unattended("replicationcontroller", _NO_PODS),),
    ("", "resourcequotas"): (Unattended("resourcequota", "the quota will not be enforced"),),
    ("", "secrets"): (
        Unattended(
            "serviceaccount-token", "the secret will get no token", lambda secret: secret.type == TYPE
        ),
    ),
    ("", "services"): (
        Unattended("endpointslice", "the service will have no endpoints", _has_selector),
        Unattended("endpoint", "the service will have no Endpoints object", _has_selector),
    ),
    ("apps", "daemonsets"): (Unattended("daemonset", _NO_PODS),),
    ("apps", "deployments"): (
        Unattended("deployment", "no ReplicaSet will be created"),
        Unattended("replicaset", _NO_PODS),
    ),
    ("apps", "replicasets"): (Unattended("replicaset", _NO_PODS),),
    ("apps", "statefulsets"): (Unattended("statefulset", _NO_PODS),),
    ("autoscaling", "horizontalpodautoscalers"): (
        Unattended("horizontalpodautoscaling", "nothing will be scaled"),
    ),
    ("batch", "cronjobs"): (
        Unattended("cronjob", "no jobs will be started"),
        Unattended("job", _NO_PODS),
    ),
    ("batch", "jobs"): (
        Unattended("job", _NO_PODS, lambda job: not external_manager(job)),
        Unattended(
            "ttl-after-finished",
            "spec.ttlSecondsAfterFinished will not delete the job",
            lambda job: job.spec.ttl_seconds_after_finished is not None,
        ),
    ),
    ("certificates.k8s.io", "certificatesigningrequests"): (
        Unattended(
            "csrsigning",
            "the certificate will not be signed",
            lambda request: request.spec.signer_name.startswith("kubernetes.io/"),
        ),
    ),
    ("networking.k8s.io", "servicecidrs"): (
        Unattended("service-cidr", "the range can be deleted while Services still use its addresses"),
    ),
    ("policy", "poddisruptionbudgets"): (Unattended("disruption", "evictions of the pods will be rejected"),),
    ("rbac.authorization.k8s.io", "clusterroles"): (
        Unattended(
            "clusterrole-aggregation",
            "the rules of other roles will not be added",
            lambda role: role.aggregation_rule is not None,
        ),
    ),
    ("storagemigration.k8s.io", "storageversionmigrations"): (Unattended("svm", "nothing will be migrated"),),
}
"""Maps each (group, resource) to the controllers that its objects need."""
