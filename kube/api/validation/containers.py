"""Validates a pod's regular, init and ephemeral containers.

Source of the semantics: pkg/apis/core/validation; KEP-753 (sidecars), KEP-277 (ephemeral containers), KEP-1287
(resize policies), KEP-5307 (restart rules).
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kube.api.types import core_v1 as v1
from kube.api.validation.env import validate_env, validate_env_from
from kube.api.validation.probes import validate_lifecycle, validate_liveness_probe, validate_readiness_probe
from kube.api.validation.resources import validate_container_resources
from kube.api.validation.security_context import validate_security_context
from kube.api.validation.volume_mounts import validate_volume_devices, validate_volume_mounts
from kube.api.validation.volumes import PULL_POLICIES
from kube.api.validation_base.field import Field
from kube.apimachinery import names

AnyContainer = v1.Container | v1.EphemeralContainer

PROTOCOLS: Final = ("SCTP", "TCP", "UDP")
_MESSAGE_POLICIES: Final = ("File", "FallbackToLogsOnError")
_RESTART_POLICIES: Final = ("Always", "Never", "OnFailure")
_RESTART_ACTIONS: Final = ("Restart", "RestartAllContainers")
_EXIT_CODE_OPERATORS: Final = ("In", "NotIn")
_RESTART_RULES_MAX: Final = 20
_EXIT_CODES_MAX: Final = 255
_RESIZABLE: Final = ("cpu", "memory")
_RESIZE_POLICIES: Final = ("NotRequired", "RestartContainer")
_HOOKS_AND_PROBES: Final = ("lifecycle", "liveness_probe", "readiness_probe", "startup_probe")
_FORBIDDEN_IN_INIT_MESSAGE: Final = "may not be set for init containers without restartPolicy=Always"
_FORBIDDEN_IN_EPHEMERAL_MESSAGE: Final = "cannot be set for an Ephemeral Container"


class PodValidationContext(Struct, frozen=True, gc=False):
    """The pod-level settings that container validation depends on."""

    volumes: Mapping[str, v1.Volume]
    claim_names: Collection[str]
    restart_policy: str
    grace_period: int | None
    host_users: bool
    os_name: str

    @classmethod
    def from_spec(cls, spec: v1.PodSpec, volumes: Mapping[str, v1.Volume]) -> PodValidationContext:
        return cls(
            volumes,
            frozenset(claim.name for claim in spec.resource_claims if claim.name)
            if spec.resource_claims
            else (),
            spec.restart_policy,
            spec.termination_grace_period_seconds,
            spec.host_users is not False,
            spec.os.name if spec.os is not None else "",
        )


def validate_containers(containers: Sequence[v1.Container], pod: PodValidationContext, field: Field) -> None:
    if not containers:
        field.required()
        return
    seen: set[str] = set()
    for at, container in field.iter_items(containers):
        _validate_container_common(container, pod, at)
        if container.name in seen:
            at.child("name").duplicate(container.name)
        seen.add(container.name)
        _validate_hooks_and_probes(container, pod, at)
        if container.restart_policy is not None and "ContainerRestartRules" not in field.features:
            at.child("restartPolicy").forbidden("may not be set for non-init containers")
        elif container.restart_policy is not None or container.restart_policy_rules:
            _validate_restart_policy(container, at)
    _validate_host_ports(containers, field)


def validate_init_containers(
    containers: Sequence[v1.Container],
    regular: Sequence[v1.Container],
    pod: PodValidationContext,
    field: Field,
) -> None:
    seen = {container.name for container in regular}
    for at, container in field.iter_items(containers):
        _validate_container_common(container, pod, at)
        if container.restart_policy is not None or container.restart_policy_rules:
            _validate_restart_policy(container, at)
        if container.name in seen:
            at.child("name").duplicate(container.name)
        elif container.name:
            seen.add(container.name)
        _validate_host_ports((container,), field)
        if container.restart_policy == "Always":
            _validate_hooks_and_probes(container, pod, at)
            continue
        for value_field, _ in at.non_null_attributes_with_paths(container, *_HOOKS_AND_PROBES):
            value_field.forbidden(_FORBIDDEN_IN_INIT_MESSAGE)
        for policy_field, policy in at.child("resizePolicy").iter_items(container.resize_policy):
            if policy.restart_policy == "RestartContainer" and "1.36" in field.features:
                policy_field.child("restartPolicy").report_invalid(
                    policy.restart_policy, _INIT_RESIZE_POLICY_MESSAGE
                )


_INIT_RESIZE_POLICY_MESSAGE: Final = "must not be set to 'RestartContainer' for non-sidecar initContainers"
_FIELDS_FORBIDDEN_IN_EPHEMERAL: Final = (
    *("ports", "resources", "resize_policy", "restart_policy", "restart_policy_rules"),
    *("liveness_probe", "readiness_probe", "startup_probe", "lifecycle"),
)
_EMPTY_VALUES: Final = (None, (), v1.ResourceRequirements())


def validate_ephemeral_containers(
    containers: Sequence[v1.EphemeralContainer], spec: v1.PodSpec, pod: PodValidationContext, field: Field
) -> None:
    others = {container.name for container in (*spec.containers, *spec.init_containers)}
    seen = set(others)
    for at, container in field.iter_items(containers):
        _validate_container_common(container, pod, at)
        validate_image_whitespace(container, at)
        at.child("name").check_unique(container.name, seen)
        target = container.target_container_name
        if target and target not in others:
            at.child("targetContainerName").not_found(target)
        for given_field, given in at.iter_attribute_paths_and_values(
            container, *_FIELDS_FORBIDDEN_IN_EPHEMERAL
        ):
            if given not in _EMPTY_VALUES:
                given_field.forbidden(_FORBIDDEN_IN_EPHEMERAL_MESSAGE)
        for mount_at, mount in at.child("volumeMounts").iter_items(container.volume_mounts):
            if mount.sub_path:
                mount_at.child("subPath").forbidden(_FORBIDDEN_IN_EPHEMERAL_MESSAGE)
            if mount.sub_path_expr:
                mount_at.child("subPathExpr").forbidden(_FORBIDDEN_IN_EPHEMERAL_MESSAGE)


def _validate_container_common(container: AnyContainer, pod: PodValidationContext, field: Field) -> None:
    name = container.name
    if not name:
        field.child("name").required()
    elif complaints := names.check_dns1123_label(name):
        field.child("name").report_invalid(name, *complaints)
    if not container.image:
        field.child("image").required()
    policy = container.termination_message_policy
    if policy not in _MESSAGE_POLICIES:
        field.child("terminationMessagePolicy").require_one_of(policy, _MESSAGE_POLICIES)
    if container.ports:
        _validate_ports(container.ports, field.child("ports"))
    if container.env:
        validate_env(container.env, pod.volumes, field.child("env"))
    if container.env_from:
        validate_env_from(container.env_from, field.child("envFrom"))
    if container.volume_mounts:
        validate_volume_mounts(container, pod.volumes, field.child("volumeMounts"))
    if container.volume_devices:
        validate_volume_devices(container, pod.volumes, field.child("volumeDevices"))
    if container.image_pull_policy not in PULL_POLICIES:
        field.child("imagePullPolicy").require_one_of(container.image_pull_policy, PULL_POLICIES)
    validate_container_resources(container.resources, pod.claim_names, field.child("resources"))
    if container.resize_policy:
        _validate_resize_policy(container.resize_policy, pod.restart_policy, field.child("resizePolicy"))
    if container.security_context is not None:
        validate_security_context(container.security_context, pod.host_users, field.child("securityContext"))


def _validate_hooks_and_probes(container: v1.Container, pod: PodValidationContext, field: Field) -> None:
    if container.lifecycle is not None:
        validate_lifecycle(container.lifecycle, pod.grace_period, pod.os_name, field.child("lifecycle"))
    if container.liveness_probe is not None:
        validate_liveness_probe(container.liveness_probe, pod.grace_period, field.child("livenessProbe"))
    if container.readiness_probe is not None:
        validate_readiness_probe(container.readiness_probe, pod.grace_period, field.child("readinessProbe"))
    if container.startup_probe is not None:
        validate_liveness_probe(container.startup_probe, pod.grace_period, field.child("startupProbe"))


def _validate_ports(ports: Sequence[v1.ContainerPort], field: Field) -> None:
    seen: set[str] = set()
    for at, port in field.iter_items(ports):
        if name := port.name:
            if complaints := names.check_port_name(name):
                at.child("name").report_invalid(name, *complaints)
            elif name in seen:
                at.child("name").duplicate(name)
            seen.add(name)
        number = port.container_port
        if number == 0:
            at.child("containerPort").required()
        elif not 1 <= number <= 65535:
            at.child("containerPort").check(number, names.check_port_number)
        if port.host_port and not 1 <= port.host_port <= 65535:
            at.child("hostPort").check(port.host_port, names.check_port_number)
        if port.protocol not in PROTOCOLS:
            at.child("protocol").require_one_of(port.protocol, PROTOCOLS)


def _validate_host_ports(containers: Sequence[v1.Container], field: Field) -> None:
    """Rejects duplicate host ports."""
    seen: set[str] = set()
    for i, container in enumerate(containers):
        for j, port in enumerate(container.ports):
            if port.host_port == 0:
                continue
            key = f"{port.protocol}/{port.host_ip}/{port.host_port}"
            if key in seen:
                field.index(i).child("ports").index(j).child("hostPort").duplicate(key)
            seen.add(key)


def _validate_restart_policy(container: v1.Container, field: Field) -> None:
    policy, rules = container.restart_policy, container.restart_policy_rules
    at = field.child("restartPolicy")
    if policy is None:
        at.required("must specify restartPolicy when restart rules are used")
    at.check_enum(policy, _RESTART_POLICIES if "ContainerRestartRules" in field.features else ("Always",))
    field.child("restartPolicyRules").check_max_items(rules, _RESTART_RULES_MAX)
    field.child("restartPolicyRules").validate_each(rules, _validate_restart_rule)


def _validate_restart_rule(rule: v1.ContainerRestartRule, field: Field) -> None:
    restarts_all = "RestartAllContainersOnContainerExits" in field.features
    field.child("action").check_enum(rule.action, _RESTART_ACTIONS if restarts_all else ("Restart",))
    codes, at = rule.exit_codes, field.child("exitCodes")
    if codes is None:
        at.required("must be specified")
        return
    at.child("operator").check_enum(codes.operator, _EXIT_CODE_OPERATORS)
    at.child("values").check_max_items(codes.values, _EXIT_CODES_MAX)


def _validate_resize_policy(
    policies: Sequence[v1.ContainerResizePolicy], restart_policy: str, field: Field
) -> None:
    seen: set[str] = set()
    for at, policy in field.iter_items(policies):
        at.check_unique(policy.resource_name, seen)
        field.require_one_of(policy.resource_name, _RESIZABLE)
        field.require_one_of(policy.restart_policy, _RESIZE_POLICIES)
        if restart_policy == "Never" and policy.restart_policy != "NotRequired":
            field.report_invalid(
                policy.restart_policy, "must be 'NotRequired' when pod `restartPolicy` is 'Never'"
            )


def validate_image_whitespace(container: AnyContainer, field: Field) -> None:
    if container.image != container.image.strip():
        field.child("image").report_invalid(container.image, "must not have leading or trailing whitespace")
