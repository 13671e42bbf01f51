"""Validates pod and container security contexts, and the legacy seccomp and AppArmor annotations.

Privileged containers are allowed, as with ``--allow-privileged``.

Source of the semantics: pkg/apis/core/validation; the API page "Configure a Security Context".
"""

import re
from collections.abc import Mapping
from typing import Final

from kube.api.helpers.pods import iter_all_containers
from kube.api.types import core_v1 as v1
from kube.api.validation.checks import validate_local_descending_path
from kube.api.validation.windows import validate_windows_options
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote

_PROFILE_TYPES: Final = ("Localhost", "RuntimeDefault", "Unconfined")
_PROC_MOUNTS: Final = ("Default", "Unmasked")
_PATH_MAX: Final = 4095
_SYSCTL_MAX: Final = 253
_SYSCTL_SEGMENT: Final = "[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_SYSCTL: Final = rf"^({_SYSCTL_SEGMENT}[\./])*{_SYSCTL_SEGMENT}$"
_IPC_SYSCTLS: Final = ("kernel.shm", "kernel.msg", "fs.mqueue.")
_UTS_SYSCTLS: Final = ("kernel.domainname", "kernel.hostname")

SECCOMP_POD_ANNOTATION: Final = "seccomp.security.alpha.kubernetes.io/pod"
SECCOMP_CONTAINER_PREFIX: Final = "container.seccomp.security.alpha.kubernetes.io/"
APPARMOR_PREFIX: Final = "container.apparmor.security.beta.kubernetes.io/"
_LOCALHOST_PREFIX: Final = "localhost/"
_DEFAULT_CONTEXT: Final = v1.PodSecurityContext()


def validate_pod_security_context(
    context: v1.PodSecurityContext | None, spec: v1.PodSpec, field: Field
) -> None:
    if context is None or (context == _DEFAULT_CONTEXT and not spec.share_process_namespace):
        return
    for at, number in field.non_null_attributes_with_paths(
        context, "fs_group", "run_as_user", "run_as_group"
    ):
        at.check(number, names.check_user_id)
    field.child("supplementalGroups").validate_each_item(context.supplemental_groups, names.check_group_id)
    if spec.share_process_namespace and spec.host_pid:
        detail = "ShareProcessNamespace and HostPID cannot both be enabled"
        field.child("shareProcessNamespace").report_invalid(True, detail)
    _validate_sysctls(context.sysctls, spec, field.child("sysctls"))
    field.check_enum_attributes(context, fs_group_change_policy=("Always", "OnRootMismatch"))
    _validate_seccomp(context.seccomp_profile, field.child("seccompProfile"))
    validate_windows_options(context.windows_options, field.child("windowsOptions"))
    _validate_apparmor(context.app_armor_profile, field.child("appArmorProfile"))
    field.check_enum_attributes(context, supplemental_groups_policy=("Merge", "Strict"))
    policies = ("MountOption", "Recursive") if "SELinuxMount" in field.features else ("Recursive",)
    field.check_enum_attributes(context, se_linux_change_policy=policies)


def _validate_sysctls(sysctls: tuple[v1.Sysctl, ...], spec: v1.PodSpec, field: Field) -> None:
    seen: set[str] = set()
    for sysctl_field, sysctl in field.iter_items(sysctls):
        at, name = sysctl_field.child("name"), sysctl.name
        if not name:
            at.required()
        elif len(name) > _SYSCTL_MAX or not re.fullmatch(_SYSCTL, name):
            at.report_invalid(name, f"must have at most {_SYSCTL_MAX} characters and match regex {_SYSCTL}")
        elif name in seen:
            at.duplicate(name)
        namespace = _sysctl_namespace(name)
        if spec.host_network and namespace == "net":
            at.report_invalid(name, "may not be specified when 'hostNetwork' is true")
        elif spec.host_ipc and namespace == "ipc":
            at.report_invalid(name, "may not be specified when 'hostIPC' is true")
        seen.add(name)


def _sysctl_namespace(name: str) -> str:
    name = _normalize_sysctl_name(name)
    if name == "kernel.sem" or name.startswith(_IPC_SYSCTLS):
        return "ipc"
    if name in _UTS_SYSCTLS:
        return "uts"
    return "net" if name.startswith("net.") else ""


def _normalize_sysctl_name(name: str) -> str:
    """Converts a slash-separated sysctl name to the dot-separated form."""
    separator = next((char for char in name if char in "./"), ".")
    return name if separator == "." else name.translate(str.maketrans("./", "/."))


def validate_security_context(context: v1.SecurityContext, host_users: bool, field: Field) -> None:
    """Validates a container's security context. ``host_users`` is False if the pod has its own user namespace."""
    if context.run_as_user is not None:
        field.child("runAsUser").check(context.run_as_user, names.check_user_id)
    if context.run_as_group is not None:
        field.child("runAsGroup").check(context.run_as_group, names.check_group_id)
    mount = context.proc_mount
    field.child("procMount").check_enum(mount, _PROC_MOUNTS)
    if mount == "Unmasked" and host_users:
        field.child("procMount").report_invalid(mount, "`hostUsers` must be false to use `Unmasked`")
    _validate_seccomp(context.seccomp_profile, field.child("seccompProfile"))
    if context.allow_privilege_escalation is False:
        _validate_no_privilege_escalation(context, field)
    validate_windows_options(context.windows_options, field.child("windowsOptions"))
    _validate_apparmor(context.app_armor_profile, field.child("appArmorProfile"))


def _validate_no_privilege_escalation(context: v1.SecurityContext, field: Field) -> None:
    if context.privileged:
        field.report_invalid(
            context, "cannot set `allowPrivilegeEscalation` to false and `privileged` to true"
        )
    if context.capabilities is None:
        return
    for capability in context.capabilities.add:
        if capability == "CAP_SYS_ADMIN":
            detail = "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN"
            field.report_invalid(context, detail)


def _validate_seccomp(profile: v1.SeccompProfile | None, field: Field) -> None:
    if profile is None:
        return
    if not profile.type:
        field.child("type").required("type is required when seccompProfile is set")
    elif profile.type not in _PROFILE_TYPES:
        field.child("type").add_not_supported_error(profile.type, _PROFILE_TYPES)
    at, local = field.child("localhostProfile"), profile.localhost_profile
    if profile.type != "Localhost":
        if local is not None:
            at.report_invalid(profile, "can only be set when seccomp type is Localhost")
    elif local is None:
        at.required("must be set when seccomp type is Localhost")
    else:
        validate_local_descending_path(local, at)


def _validate_apparmor(profile: v1.AppArmorProfile | None, field: Field) -> None:
    if profile is None:
        return
    at, local = field.child("localhostProfile"), profile.localhost_profile
    match profile.type:
        case "Localhost":
            if not local:
                at.required("must be set when AppArmor type is Localhost")
            elif local != local.strip():
                at.report_invalid(local, "must not be padded with whitespace")
            if local is not None and names.exceeds_utf8_byte_limit(local, _PATH_MAX):
                at.too_long(_PATH_MAX)
        case "RuntimeDefault" | "Unconfined":
            if local is not None:
                at.report_invalid(local, "can only be set when AppArmor type is Localhost")
        case "":
            field.child("type").required("type is required when appArmorProfile is set")
        case _:
            field.child("type").add_not_supported_error(profile.type, _PROFILE_TYPES)


# Legacy seccomp and AppArmor annotations, which predate the securityContext fields.


def has_seccomp_or_apparmor_annotation(annotations: Mapping[str, str]) -> bool:
    prefixes = (SECCOMP_CONTAINER_PREFIX, APPARMOR_PREFIX)
    return SECCOMP_POD_ANNOTATION in annotations or any(key.startswith(prefixes) for key in annotations)


def validate_profile_annotations(annotations: Mapping[str, str], spec: v1.PodSpec, field: Field) -> None:
    for key, profile in annotations.items():
        if key == SECCOMP_POD_ANNOTATION or key.startswith(SECCOMP_CONTAINER_PREFIX):
            _validate_seccomp_annotation(profile, field.child(key))
    known = {container.name for _, _, container in iter_all_containers(spec)}
    for key, profile in annotations.items():
        if not key.startswith(APPARMOR_PREFIX):
            continue
        if (name := key.removeprefix(APPARMOR_PREFIX)) not in known:
            field.key(key).report_invalid(name, "container not found")
        if profile not in ("", "runtime/default", "unconfined") and not profile.startswith(_LOCALHOST_PREFIX):
            field.key(key).report_invalid(profile, f"invalid AppArmor profile name: {quote(profile)}")


def _validate_seccomp_annotation(profile: str, field: Field) -> None:
    if profile in ("runtime/default", "docker/default", "unconfined"):
        return
    if profile.startswith(_LOCALHOST_PREFIX):
        validate_local_descending_path(profile.removeprefix(_LOCALHOST_PREFIX), field)
    else:
        field.report_invalid(profile, "must be a valid seccomp profile")


def validate_annotations_match_fields(annotations: Mapping[str, str], spec: v1.PodSpec, field: Field) -> None:
    """Checks that the seccomp and AppArmor annotations name the same profiles as the securityContext fields,
    where both are set.
    """
    if not has_seccomp_or_apparmor_annotation(annotations):
        return
    context = spec.security_context
    if context is not None and SECCOMP_POD_ANNOTATION in annotations:
        at = field.child("securityContext", "seccompProfile")
        _check_annotation_matches_profile(
            annotations[SECCOMP_POD_ANNOTATION], context.seccomp_profile, at, "seccomp"
        )
    _check_container_profiles_match("seccomp", annotations, spec, field)
    if spec.os is None or spec.os.name != "windows":
        _check_container_profiles_match("apparmor", annotations, spec, field)


def _check_container_profiles_match(
    kind: str, annotations: Mapping[str, str], spec: v1.PodSpec, field: Field
) -> None:
    prefix = SECCOMP_CONTAINER_PREFIX if kind == "seccomp" else APPARMOR_PREFIX
    for wire, i, container in iter_all_containers(spec):
        annotation = annotations.get(f"{prefix}{container.name}")
        if annotation is None:
            continue
        at = field.child(wire).index(i).child("securityContext")
        context = container.security_context
        if kind == "seccomp":
            seccomp = context.seccomp_profile if context is not None else None
            _check_annotation_matches_profile(annotation, seccomp, at.child("seccompProfile"), kind)
            continue
        apparmor = context.app_armor_profile if context is not None else None
        if apparmor is None and spec.security_context is not None:
            apparmor = spec.security_context.app_armor_profile
        _check_annotation_matches_profile(annotation, apparmor, at.child("appArmorProfile"), kind)


def _check_annotation_matches_profile(
    annotation: str, profile: v1.SeccompProfile | v1.AppArmorProfile | None, field: Field, kind: str
) -> None:
    if profile is None:
        return
    same_type = {
        "Unconfined": annotation == "unconfined",
        "RuntimeDefault": annotation == "runtime/default"
        or (kind == "seccomp" and annotation == "docker/default"),
        "Localhost": annotation.startswith(_LOCALHOST_PREFIX),
    }
    if not same_type.get(profile.type, True):
        field.child("type").forbidden(f"{kind} type in annotation and field must match")
    elif (
        profile.type == "Localhost"
        and annotation.removeprefix(_LOCALHOST_PREFIX) != profile.localhost_profile
    ):
        field.child("localhostProfile").forbidden(f"{kind} profile in annotation and field must match")
