"""Warnings for clients that create an object whose controller is disabled."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.jobs import get_external_controller_name
from kube.api.helpers.legacy_tokens import TYPE
from kube.api.helpers.pods import has_ephemeral_volume


def _always_true(_: Any) -> bool:
    return True


class ControllerDependency(Struct, frozen=True):
    """A controller and the consequence of disabling it. ``concerns`` returns whether a given object needs the
    controller.
    """

    controller: str
    consequence: str
    concerns: Callable[[Any], bool] = _always_true

    @property
    def warning(self) -> str:
        return f"the controller {self.controller} is disabled: {self.consequence}"

    def unless(self, is_attended: Callable[[], bool]) -> ControllerDependency:
        return replace(self, concerns=lambda obj: self.concerns(obj) and not is_attended())


_NO_PODS_CREATED_MESSAGE: Final = "no pods will be created"


def _has_selector(service: Any) -> bool:
    return bool(service.spec.selector) and service.spec.type != "ExternalName"


def _has_claim_templates(pod: Any) -> bool:
    claims = pod.spec.resource_claims
    return bool(claims) and any(each.resource_claim_template_name is not None for each in claims)


REQUIRED_CONTROLLERS: Final[Mapping[tuple[str, str], tuple[ControllerDependency, ...]]] = frozendict(
    {
        ("", "endpoints"): (
            ControllerDependency("endpointslicemirroring", "no EndpointSlice will show these endpoints"),
        ),
        ("", "namespaces"): (ControllerDependency("namespace", "the namespace can't be deleted"),),
        ("", "persistentvolumeclaims"): (
            ControllerDependency("persistentvolume-binder", "the PVC will stay Pending"),
        ),
        ("", "persistentvolumes"): (
            ControllerDependency("persistentvolume-binder", "no PVC will be bound to the volume"),
        ),
        ("", "pods"): (
            ControllerDependency("resourceclaim", "the pod will wait for its devices", _has_claim_templates),
            ControllerDependency(
                "ephemeral-volume", "the pod will wait for its ephemeral volumes", has_ephemeral_volume
            ),
        ),
        ("", "replicationcontrollers"): (
            ControllerDependency("replicationcontroller", _NO_PODS_CREATED_MESSAGE),
        ),
        ("", "resourcequotas"): (ControllerDependency("resourcequota", "the quota will not be enforced"),),
        ("", "secrets"): (
            ControllerDependency(
                "serviceaccount-token", "the secret will get no token", lambda secret: secret.type == TYPE
            ),
        ),
        ("", "services"): (
            ControllerDependency("endpointslice", "the service will have no endpoints", _has_selector),
            ControllerDependency("endpoint", "the service will have no Endpoints object", _has_selector),
        ),
        ("apps", "daemonsets"): (ControllerDependency("daemonset", _NO_PODS_CREATED_MESSAGE),),
        ("apps", "deployments"): (
            ControllerDependency("deployment", "no ReplicaSet will be created"),
            ControllerDependency("replicaset", _NO_PODS_CREATED_MESSAGE),
        ),
        ("apps", "replicasets"): (ControllerDependency("replicaset", _NO_PODS_CREATED_MESSAGE),),
        ("apps", "statefulsets"): (ControllerDependency("statefulset", _NO_PODS_CREATED_MESSAGE),),
        ("autoscaling", "horizontalpodautoscalers"): (
            ControllerDependency("horizontalpodautoscaling", "nothing will be scaled"),
        ),
        ("batch", "cronjobs"): (
            ControllerDependency("cronjob", "no jobs will be started"),
            ControllerDependency("job", _NO_PODS_CREATED_MESSAGE),
        ),
        ("batch", "jobs"): (
            ControllerDependency(
                "job", _NO_PODS_CREATED_MESSAGE, lambda job: not get_external_controller_name(job)
            ),
            ControllerDependency(
                "ttl-after-finished",
                "spec.ttlSecondsAfterFinished will not delete the job",
                lambda job: job.spec.ttl_seconds_after_finished is not None,
            ),
        ),
        ("certificates.k8s.io", "certificatesigningrequests"): (
            ControllerDependency(
                "csrsigning",
                "the certificate will not be signed",
                lambda request: request.spec.signer_name.startswith("kubernetes.io/"),
            ),
        ),
        ("networking.k8s.io", "servicecidrs"): (
            ControllerDependency(
                "service-cidr", "the range can be deleted while Services still use its addresses"
            ),
        ),
        ("policy", "poddisruptionbudgets"): (
            ControllerDependency("disruption", "evictions of the pods will be rejected"),
        ),
        ("rbac.authorization.k8s.io", "clusterroles"): (
            ControllerDependency(
                "clusterrole-aggregation",
                "the rules of other roles will not be added",
                lambda role: role.aggregation_rule is not None,
            ),
        ),
        ("storagemigration.k8s.io", "storageversionmigrations"): (
            ControllerDependency("svm", "nothing will be migrated"),
        ),
    }
)
"""Maps each (group, resource) to the controllers that its objects need."""
