"""Warnings for clients that create an object whose controller is disabled."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec import Struct

from kube.api.helpers.jobs import external_manager
from kube.api.helpers.legacy_tokens import TYPE
from kube.api.helpers.pods import has_ephemeral_volume


def _always_true(_: Any) -> bool:
    return True


class RequiredController(Struct, frozen=True):
    """A controller and the consequence of disabling it. ``concerns`` returns whether a given object needs the
    controller.
    """

    controller: str
    consequence: str
    concerns: Callable[[Any], bool] = _always_true

    @property
    def warning(self) -> str:
        return f"the controller {self.controller} is disabled: {self.consequence}"


_NO_PODS: Final = "no pods will be created"


def _has_selector(service: Any) -> bool:
    return bool(service.spec.selector) and service.spec.type != "ExternalName"


def _has_claim_templates(pod: Any) -> bool:
    claims = pod.spec.resource_claims
    return bool(claims) and any(each.resource_claim_template_name is not None for each in claims)


REQUIRED_CONTROLLERS: Final[Mapping[tuple[str, str], tuple[RequiredController, ...]]] = {
    ("", "endpoints"): (
        RequiredController("endpointslicemirroring", "no EndpointSlice will show these endpoints"),
    ),
    ("", "namespaces"): (RequiredController("namespace", "the namespace can't be deleted"),),
    ("", "persistentvolumeclaims"): (
        RequiredController("persistentvolume-binder", "the PVC will stay Pending"),
    ),
    ("", "persistentvolumes"): (
        RequiredController("persistentvolume-binder", "no PVC will be bound to the volume"),
    ),
    ("", "pods"): (
        RequiredController("resourceclaim", "the pod will wait for its devices", _has_claim_templates),
        RequiredController(
            "ephemeral-volume", "the pod will wait for its ephemeral volumes", has_ephemeral_volume
        ),
    ),
    ("", "replicationcontrollers"): (RequiredController("replicationcontroller", _NO_PODS),),
    ("", "resourcequotas"): (RequiredController("resourcequota", "the quota will not be enforced"),),
    ("", "secrets"): (
        RequiredController(
            "serviceaccount-token", "the secret will get no token", lambda secret: secret.type == TYPE
        ),
    ),
    ("", "services"): (
        RequiredController("endpointslice", "the service will have no endpoints", _has_selector),
        RequiredController("endpoint", "the service will have no Endpoints object", _has_selector),
    ),
    ("apps", "daemonsets"): (RequiredController("daemonset", _NO_PODS),),
    ("apps", "deployments"): (
        RequiredController("deployment", "no ReplicaSet will be created"),
        RequiredController("replicaset", _NO_PODS),
    ),
    ("apps", "replicasets"): (RequiredController("replicaset", _NO_PODS),),
    ("apps", "statefulsets"): (RequiredController("statefulset", _NO_PODS),),
    ("autoscaling", "horizontalpodautoscalers"): (
        RequiredController("horizontalpodautoscaling", "nothing will be scaled"),
    ),
    ("batch", "cronjobs"): (
        RequiredController("cronjob", "no jobs will be started"),
        RequiredController("job", _NO_PODS),
    ),
    ("batch", "jobs"): (
        RequiredController("job", _NO_PODS, lambda job: not external_manager(job)),
        RequiredController(
            "ttl-after-finished",
            "spec.ttlSecondsAfterFinished will not delete the job",
            lambda job: job.spec.ttl_seconds_after_finished is not None,
        ),
    ),
    ("certificates.k8s.io", "certificatesigningrequests"): (
        RequiredController(
            "csrsigning",
            "the certificate will not be signed",
            lambda request: request.spec.signer_name.startswith("kubernetes.io/"),
        ),
    ),
    ("networking.k8s.io", "servicecidrs"): (
        RequiredController("service-cidr", "the range can be deleted while Services still use its addresses"),
    ),
    ("policy", "poddisruptionbudgets"): (
        RequiredController("disruption", "evictions of the pods will be rejected"),
    ),
    ("rbac.authorization.k8s.io", "clusterroles"): (
        RequiredController(
            "clusterrole-aggregation",
            "the rules of other roles will not be added",
            lambda role: role.aggregation_rule is not None,
        ),
    ),
    ("storagemigration.k8s.io", "storageversionmigrations"): (
        RequiredController("svm", "nothing will be migrated"),
    ),
}
"""Maps each (group, resource) to the controllers that its objects need."""
