"""Pod Security metrics, with upstream's names (k8s.io/pod-security-admission/metrics)."""

from typing import Final, Literal

from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.pod_security_standards import PodSecurityLevelVersion
from kube.base.metrics import Metrics
from kube.base.version import KUBERNETES_MINOR

Mode = Literal["enforce", "audit", "warn"]

_REQUEST_LABELS: Final = ("request_operation", "resource", "subresource")


class PodSecurityMetrics:
    def __init__(self, metrics: Metrics) -> None:
        self._evaluations = metrics.counter(
            "pod_security_evaluations_total",
            "Pods and templates that were compared with a standard.",
            ("decision", "policy_level", "policy_version", "mode", *_REQUEST_LABELS),
        )
        exemptions = metrics.counter(
            "pod_security_exemptions_total",
            "Always 0, because this server has no exemptions.",
            _REQUEST_LABELS,
        )
        for operation in ("create", "update"):
            for resource in ("pod", "controller"):
                exemptions.get_or_create_series(operation, resource, "")

    def record_evaluation(
        self, ctx: AdmissionContext, mode: Mode, standard: PodSecurityLevelVersion, *, allowed: bool
    ) -> None:
        """Counts one Pod Security evaluation. In the audit and warn modes, only violations are counted, as in
        Kubernetes.
        """
        self._evaluations.get_or_create_series(
            "allow" if allowed else "deny",
            standard.level,
            _version_label(standard),
            mode,
            ctx.operation.lower(),
            "pod" if ctx.resource.plural == "pods" else "controller",
            ctx.subresource,
        ).inc()


def _version_label(standard: PodSecurityLevelVersion) -> str:
    if standard.version == "latest" or standard.level == "privileged":
        return "latest"
    return standard.version if int(standard.version[3:]) <= int(KUBERNETES_MINOR) else "future"
