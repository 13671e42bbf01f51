"""Validates the OS-specific parts of a pod, such as Windows options and host process containers.

Source of the semantics: pkg/apis/core/validation, KEP-1981 (host process containers), KEP-2802 (``spec.os``).
"""

import re
from typing import Final

from kube.api.helpers.pods import iter_all_containers
from kube.api.types import core_v1 as v1
from kube.api.validation_base.field import Field
from kube.apimachinery import names

_OS_NAMES: Final = ("linux", "windows")
_MAX_GMSA_SPEC_KIB: Final = 64
_DOMAIN_MAX: Final = 256
_USER_MAX: Final = 104

# These regexes are kept as strings, because they are rarely used and compiling them would slow down startup.
_CONTROL_CHAR_PATTERN: Final = r"[\x00-\x1f\x7f]"
_NETBIOS: Final = r'[^\\/:*?"<>|.][^\\/:*?"<>|]{0,14}'
_DNS_LABEL: Final = "[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_DNS: Final = rf"{_DNS_LABEL}(?:\.{_DNS_LABEL})*"
_ONLY_DOTS_OR_SPACES_PATTERN: Final = "[. ]+"
_INVALID_USER_CHAR_PATTERN: Final = r'["/\\:;|=,+*?<>@\[\]]'


def validate_windows_options(options: v1.WindowsSecurityContextOptions | None, field: Field) -> None:
    if options is None:
        return
    name, spec = options.gmsa_credential_spec_name, options.gmsa_credential_spec
    if name is not None:
        field.child("gmsaCredentialSpecName").check(name, names.check_dns1123_subdomain)
    if spec == "":
        field.child("gmsaCredentialSpec").report_invalid(spec, "gmsaCredentialSpec cannot be an empty string")
    elif spec is not None and len(spec.encode()) > _MAX_GMSA_SPEC_KIB * 1024:
        detail = f"gmsaCredentialSpec size must be under {_MAX_GMSA_SPEC_KIB} KiB"
        field.child("gmsaCredentialSpec").report_invalid(spec, detail)
    field.check_attributes_if_set(options, run_as_user_name=_user_name_errors)


def _user_name_errors(text: str) -> list[str]:
    r"""Returns the errors in a Windows user name, which may be prefixed with a NetBIOS or DNS domain."""
    parts = text.split("\\")
    if not text:
        return ["runAsUserName cannot be an empty string"]
    if re.search(_CONTROL_CHAR_PATTERN, text):
        return ["runAsUserName cannot contain control characters"]
    if len(parts) > 2:
        return ["runAsUserName cannot contain more than one backslash"]
    user = parts[-1]
    checks = (
        (
            len(parts) == 2 and len(parts[0].encode()) >= _DOMAIN_MAX,
            f"runAsUserName's Domain length must be under {_DOMAIN_MAX} characters",
        ),
        (
            len(parts) == 2 and not (re.fullmatch(_NETBIOS, parts[0]) or re.fullmatch(_DNS, parts[0])),
            "runAsUserName's Domain doesn't match the NetBios nor the DNS format",
        ),
        (not user, "runAsUserName's User cannot be empty"),
        (
            len(user.encode()) > _USER_MAX,
            f"runAsUserName's User length must not be longer than {_USER_MAX} characters",
        ),
        (
            re.fullmatch(_ONLY_DOTS_OR_SPACES_PATTERN, user) is not None,
            "runAsUserName's User cannot contain only periods or spaces",
        ),
        (
            re.search(_INVALID_USER_CHAR_PATTERN, user) is not None,
            "runAsUserName's User cannot contain the following characters: \"/\\:;|=,+*?<>@[]",
        ),
    )
    return [complaint for wrong, complaint in checks if wrong]


def validate_host_process(spec: v1.PodSpec, field: Field) -> None:
    """If one container of a pod is a host process, all must be, and the pod must use the host's network."""
    context = spec.security_context
    options = context.windows_options if context is not None else None
    of_pod = options.host_process if options is not None else None
    count = total = 0
    for wire, i, container in iter_all_containers(spec):
        total += 1
        inner = container.security_context
        options = inner.windows_options if inner is not None else None
        own = options.host_process if options is not None else None
        if of_pod is not None and own is not None and of_pod != own:
            at = field.child(wire).index(i).child("securityContext", "windowsOptions", "hostProcess")
            was = "true" if of_pod else "false"
            at.report_invalid(
                own, f"pod hostProcess value must be identical if both are specified, was {was}"
            )
        count += own is True or (own is None and of_pod is True)
    if count and count != total:
        detail = (
            "If pod contains any hostProcess containers then all containers must be HostProcess containers"
        )
        field.report_invalid("", detail)
    if count and not spec.host_network:
        detail = "hostNetwork must be true if pod contains any hostProcess containers"
        field.child("hostNetwork").report_invalid(False, detail)


_LINUX_ONLY_CONTAINER_FIELDS: Final = (
    *(
        "app_armor_profile",
        "se_linux_options",
        "seccomp_profile",
        "capabilities",
        "read_only_root_filesystem",
    ),
    *("privileged", "allow_privilege_escalation", "proc_mount", "run_as_user", "run_as_group"),
)
_WINDOWS: Final = "cannot be set for a windows pod"
_LINUX: Final = "windows options cannot be set for a linux pod"


def validate_os(spec: v1.PodSpec, field: Field) -> None:
    if spec.os is None:
        return
    if not spec.os.name:
        field.child("os", "name").required()
    elif spec.os.name not in _OS_NAMES:
        field.child("os").add_not_supported_error(spec.os.name, _OS_NAMES)
    elif spec.os.name == "linux":
        context = spec.security_context
        if context is not None and context.windows_options is not None:
            field.child("securityContext", "windowsOptions").forbidden(_LINUX)
        for wire, i, container in iter_all_containers(spec):
            inner = container.security_context
            if inner is not None and inner.windows_options is not None:
                field.child(wire).index(i).child("securityContext", "windowsOptions").forbidden(_LINUX)
    else:
        _reject_linux_only_fields(spec, field)


def _reject_linux_only_fields(spec: v1.PodSpec, field: Field) -> None:
    context, context_field = spec.security_context, field.child("securityContext")
    if context is not None:
        _forbid_on_windows(context, context_field, "app_armor_profile", "se_linux_options", "seccomp_profile")
    _forbid_on_windows(spec, field, "host_users")
    for at, given in field.iter_attribute_paths_and_values(spec, "host_pid", "host_ipc"):
        if given:
            at.forbidden(_WINDOWS)
    if context is not None:
        _forbid_on_windows(context, context_field, "fs_group", "fs_group_change_policy", "sysctls")
        _forbid_on_windows(spec, field, "share_process_namespace")
        _forbid_on_windows(context, context_field, "run_as_user", "run_as_group", "supplemental_groups")
        _forbid_on_windows(context, context_field, "supplemental_groups_policy", "se_linux_change_policy")
    for wire, i, container in iter_all_containers(spec):
        if container.security_context is not None:
            at = field.child(wire).index(i).child("securityContext")
            _forbid_on_windows(container.security_context, at, *_LINUX_ONLY_CONTAINER_FIELDS)


def _forbid_on_windows(struct: object, field: Field, *attributes: str) -> None:
    for at, value in field.iter_attribute_paths_and_values(struct, *attributes):
        if value is not None and value != ():
            at.forbidden(_WINDOWS)
