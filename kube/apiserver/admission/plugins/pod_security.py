"""PodSecurity: rejects, warns about or audits pods, according to the labels of their namespace.

Source of the semantics: k8s.io/pod-security-admission/admission; KEP-2579; the page "Pod Security Admission".
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kube.api.releases.features import EnabledFeatureGates
from kube.api.types.core_v1 import Namespace, Pod, PodTemplateSpec
from kube.apimachinery import field
from kube.apimachinery.errors import invalid
from kube.apimachinery.field import FieldError, Path
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.accessor import controller_of
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import CachedObjectReader, Name, Stores, forbidden_error
from kube.apiserver.admission.plugins.pod_security_metrics import PodSecurityMetrics
from kube.apiserver.admission.plugins.pod_security_standards import (
    LEVELS,
    PodSecurityLevelVersion,
    describe_violations,
)
from kube.base.metrics import Metrics

PREFIX: Final = "pod-security.kubernetes.io/"
ENFORCE: Final = f"{PREFIX}enforce"
WARN: Final = f"{PREFIX}warn"
AUDIT: Final = f"{PREFIX}audit"
MODES: Final = ("enforce", "audit", "warn")
_MODE_LABELS: Final = frozenset((ENFORCE, WARN, AUDIT))
MAX_PODS: Final = 3000
"""The maximum number of existing pods to check when a namespace's labels change."""

_VERSION_PATTERN: Final = re.compile(r"latest|v1\.(0|[1-9][0-9]{0,8})", re.ASCII)
_PRIVILEGED: Final = PodSecurityLevelVersion()
_NAMESPACES: Final = ("", "namespaces")
_PODS: Final = ("", "pods")
_POD_TEMPLATE_RESOURCES: Final = frozenset(
    (
        ("", "podtemplates"),
        ("", "replicationcontrollers"),
        ("apps", "daemonsets"),
        ("apps", "deployments"),
        ("apps", "replicasets"),
        ("apps", "statefulsets"),
        ("batch", "cronjobs"),
        ("batch", "jobs"),
    )
)


class PodSecurityAdmissionPlugin:
    name = "PodSecurity"
    operations: frozenset[Operation] = frozenset(("CREATE", "UPDATE"))
    resources: frozenset[Name] = frozenset((_NAMESPACES, _PODS)) | _POD_TEMPLATE_RESOURCES
    subresources = frozenset(("", "ephemeralcontainers"))

    def __init__(self, stores: Stores, metrics: Metrics) -> None:
        self._metrics = PodSecurityMetrics(metrics)
        self._namespaces = CachedObjectReader(stores["", "namespaces"])
        self._pods = CachedObjectReader(stores["", "pods"])

    async def validate(self, ctx: AdmissionContext) -> None:
        """Raises ApiError: 403 for a pod that violates the enforced standard, 422 for invalid namespace labels."""
        name = (ctx.resource.group, ctx.resource.plural)
        if name == _NAMESPACES:
            _validate_pod_security_labels(ctx)
            await self._warn_about_existing_pods(ctx)
            return
        namespace: Namespace | None = await self._namespaces.get("", ctx.namespace)
        self._evaluate_request(ctx, name, {} if namespace is None else namespace.metadata.labels)

    def _evaluate_request(self, ctx: AdmissionContext, name: Name, labels: Mapping[str, str]) -> None:
        is_audited = ctx.is_audited
        if _MODE_LABELS.isdisjoint(labels) and not is_audited:
            if name == _PODS:
                self._metrics.record_evaluation(ctx, "enforce", _PRIVILEGED, allowed=True)
            return
        if name == _PODS:
            if ctx.operation == "CREATE" or _is_significant_pod_update(ctx.object, ctx.old_object):
                if is_audited:
                    ctx.annotate(f"{PREFIX}enforce-policy", str(_get_enforce_level_from_labels(labels)))
                self._audit_violations(ctx, labels, ctx.object)
                self._enforce_on_pod(ctx, labels)
            return
        template = _extract_pod_template(ctx.object)
        if template is not None:
            self._audit_violations(ctx, labels, template)
            self._warn_about_violations(ctx, _get_warn_level_from_labels(labels), template)

    def _enforce_on_pod(self, ctx: AdmissionContext, labels: Mapping[str, str]) -> None:
        pod: Pod = ctx.object
        standard = _get_enforce_level_from_labels(labels)
        found = standard.find_violations(pod.metadata.annotations, pod.spec, ctx.features)
        self._metrics.record_evaluation(ctx, "enforce", standard, allowed=not found)
        if found:
            raise forbidden_error(
                ctx, f"violates PodSecurity {quote(str(standard))}: {describe_violations(found)}"
            )
        warned = _get_warn_level_from_labels(labels)
        if warned != standard:
            self._warn_about_violations(ctx, warned, pod)

    def _warn_about_violations(
        self, ctx: AdmissionContext, standard: PodSecurityLevelVersion, pod: Pod | PodTemplateSpec
    ) -> None:
        if found := standard.find_violations(pod.metadata.annotations, pod.spec, ctx.features):
            ctx.warn(f"would violate PodSecurity {quote(str(standard))}: {describe_violations(found)}")
            self._metrics.record_evaluation(ctx, "warn", standard, allowed=False)

    def _audit_violations(
        self, ctx: AdmissionContext, labels: Mapping[str, str], pod: Pod | PodTemplateSpec
    ) -> None:
        """Annotate the audit event with the violations of the audited standard."""
        level = labels.get(AUDIT, "privileged")
        standard = PodSecurityLevelVersion(
            level if level in LEVELS else "privileged", _version_from_labels(labels, "audit")
        )
        if found := standard.find_violations(pod.metadata.annotations, pod.spec, ctx.features):
            text = f"would violate PodSecurity {quote(str(standard))}: {describe_violations(found)}"
            ctx.annotate(f"{PREFIX}audit-violations", text)
            self._metrics.record_evaluation(ctx, "audit", standard, allowed=False)

    async def _warn_about_existing_pods(self, ctx: AdmissionContext) -> None:
        """Warns about existing pods that violate a new, stricter level. The pods keep running."""
        if ctx.operation != "UPDATE":
            return
        new = _get_enforce_level_from_labels(ctx.object.metadata.labels)
        old = _get_enforce_level_from_labels(ctx.old_object.metadata.labels)
        eased = new.version == old.version and LEVELS.index(new.level) <= LEVELS.index(old.level)
        if new.level != "privileged" and not eased:
            for text in _existing_pod_warnings(ctx.name, new, await self._pods.list(ctx.name), ctx.features):
                ctx.warn(text)


def _existing_pod_warnings(
    namespace: str, standard: PodSecurityLevelVersion, pods: Iterable[Pod], features: EnabledFeatureGates
) -> list[str]:
    """Returns one warning per distinct set of violations, naming one of the affected pods."""
    ordered = _prioritize_one_pod_per_controller(pods)
    found: dict[str, list[str]] = {}
    for pod in ordered[:MAX_PODS]:
        if violations := standard.find_violations(pod.metadata.annotations, pod.spec, features):
            found.setdefault(", ".join(violations), []).append(pod.metadata.name)
    texts: list[str] = []
    if len(ordered) > MAX_PODS:
        checked = f"the first {MAX_PODS} of {len(ordered)} existing pods"
        texts.append(f"new PodSecurity enforce level only checked against {checked}")
    if found:
        level = f"the new PodSecurity enforce level {quote(str(standard))}"
        texts.append(f"existing pods in namespace {quote(namespace)} violate {level}")
    return texts + sorted(f"{_summarize_pod_names(names)}: {reasons}" for reasons, names in found.items())


def _prioritize_one_pod_per_controller(pods: Iterable[Pod]) -> list[Pod]:
    """Reorders the pods so that the list begins with one pod from each controller, followed by the remaining
    replicas.
    """
    first: list[Pod] = []
    rest: list[Pod] = []
    controllers: set[str] = set()
    for pod in pods:
        owner = controller_of(pod.metadata)
        known = owner is not None and owner.uid in controllers
        (rest if known else first).append(pod)
        if owner is not None:
            controllers.add(owner.uid)
    return first + rest


def _summarize_pod_names(names: list[str]) -> str:
    others = len(names) - 1
    if not others:
        return names[0]
    return f"{min(names)} (and {others} other {'pod' if others == 1 else 'pods'})"


def _get_enforce_level_from_labels(labels: Mapping[str, str]) -> PodSecurityLevelVersion:
    """Returns the standard to enforce. An unknown level is treated as restricted."""
    level = labels.get(ENFORCE, "privileged")
    return PodSecurityLevelVersion(
        level if level in LEVELS else "restricted", _version_from_labels(labels, "enforce")
    )


def _get_warn_level_from_labels(labels: Mapping[str, str]) -> PodSecurityLevelVersion:
    """Returns the standard for the warn mode. It defaults to the enforced standard, so that users get a
    warning for pod templates whose pods would be rejected.
    """
    if WARN in labels:
        level = labels[WARN]
        return PodSecurityLevelVersion(
            level if level in LEVELS else "privileged", _version_from_labels(labels, "warn")
        )
    if labels.get(ENFORCE) not in LEVELS:
        return PodSecurityLevelVersion()
    mode = "warn" if f"{WARN}-version" in labels else "enforce"
    return PodSecurityLevelVersion(labels[ENFORCE], _version_from_labels(labels, mode))


def _version_from_labels(labels: Mapping[str, str], mode: str) -> str:
    version = labels.get(f"{PREFIX}{mode}-version", "latest")
    return version if _VERSION_PATTERN.fullmatch(version) else "latest"


def _is_significant_pod_update(new: Pod, old: Pod) -> bool:
    """Returns whether the update changes an image or the number of containers, which requires a new check."""
    return any(
        len(getattr(new.spec, each)) != len(getattr(old.spec, each))
        or any(
            after.image != before.image
            for after, before in zip(getattr(new.spec, each), getattr(old.spec, each), strict=True)
        )
        for each in ("containers", "init_containers", "ephemeral_containers")
    )


def _extract_pod_template(obj: Any) -> PodTemplateSpec | None:
    if hasattr(obj, "template"):
        found: PodTemplateSpec | None = obj.template
    elif hasattr(obj.spec, "job_template"):
        found = obj.spec.job_template.spec.template
    else:
        found = getattr(obj.spec, "template", None)
    return found


def _validate_pod_security_labels(ctx: AdmissionContext) -> None:
    """Validates the Pod Security labels that this request adds or changes."""
    labels = ctx.object.metadata.labels
    old = {} if ctx.old_object is None else ctx.old_object.metadata.labels
    errors: list[FieldError] = []
    for mode in MODES:
        for label, is_known, wanted in (
            (PREFIX + mode, LEVELS.__contains__, "must be one of privileged, baseline, restricted"),
            (f"{PREFIX}{mode}-version", _VERSION_PATTERN.fullmatch, 'must be "latest" or "v1.x"'),
        ):
            value = labels.get(label)
            if value is not None and value != old.get(label) and not is_known(value):
                errors.append(field.invalid(Path("metadata").child("labels").key(label), value, wanted))
    if errors:
        raise invalid("Namespace", ctx.object.metadata.name, errors)
