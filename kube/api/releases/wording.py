"""Rewrites validation errors and warnings, which use the latest release's wording, to match older releases.

Source: the differences between the validation packages of each release.
"""

import json
import re
from typing import Any, Final

from msgspec.structs import replace

from kube.api.releases.features import EnabledFeatureGates
from kube.apimachinery import names
from kube.apimachinery.errors import ApiError, get_error_source, with_error_source
from kube.apimachinery.field import aggregate_error_messages
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import StatusCause

_ERROR_REWORDINGS: Final = (
    ("1.37", r"validRange\.default(: .*: default is less than min)", r"validRange.min\1"),
    ("1.37", r"validRange\.default(: .*: default is more than max)", r"validRange.max\1"),
    ("1.36", r"maxReplicas: Required value: must be set and greater than 0", "maxReplicas: Invalid value: 0: must be greater than 0"),
    ("1.36", r"(maxReplicas: .*) or equal to 1$", r"\1 0"),
    ("1.36", r"when pod `restartPolicy`", "when `restartPolicy`"),
    ("1.36", r"^(provisioner|reclaimPolicy): Invalid value: .*: field is immutable$", r"\1: Forbidden: updates to \1 are forbidden."),
    ("1.36", r"^parameters: Invalid value: .*: field is immutable$", "parameters: Forbidden: updates to parameters are forbidden."),
    ("1.36", r"^spec\.initContainers\[\d+\](: .*) for init or sidecar ", r"spec\1 for sidecar "),
    ("1.36", r"^handler: Required value$", f'handler: Invalid value: "": {names.check_dns1123_label("")[0]}'.replace("\\", r"\\")),
    ("1.35", r"a valid label key must", "a qualified name must"),
    ("1.35", r"((?:name|prefix) part must be no more than \d+) bytes", r"\1 characters"),
    ("1.35", r"(abels: .*must be no more than 63) bytes", r"\1 characters"),
    ("1.34", r"(ownerReferences(?:\[\d+\])?\.(kind|name|uid)): (?:Required value|Invalid value: \"\": must not be empty)$", r'\1: Invalid value: "": \2 must not be empty'),
    ("1.34", r"(fieldPath: .*: )(must be a valid path|must not contain line breaks|must be non-empty if specified)", r"\1fieldPath \2"),
    ("1.34", r"(\.message: .*: )(must not contain line breaks|must be non-empty if specified)", r"\1message \2"),
    ("1.34", r"([lL]abels: Invalid value: )null", r"\1map[string]string(nil)"),
    ("1.34", r"^(spec\.capacity: Unsupported value: )null", r"\1core.ResourceList(nil)"),
    ("1.34", r"^(spec\.request: Invalid value: )null", r"\1[]byte(nil)"),
    ("1.34", r"null(: either `defaultBackend`)", r"[]networking.IngressRule(nil)\1"),
    ("1.34", r"^(spec\.versions: Invalid value: )null", r"\1[]apiextensions.CustomResourceDefinitionVersion(nil)"),
    ("1.34", r"^(status\.storedVersions: Invalid value: )null", r"\1[]string(nil)"),
    ("1.34", r"(resourceVersion: Invalid value: )0(: must be specified)", r"\g<1>0x0\2"),
    ("1.34", r"must be a valid CEL identifier", "name is not a valid CEL identifier"),
    ("1.34", r"(openAPIV3Schema: Required value)$", r"\1: schemas are required"),
    ("1.34", r"must be 'Exempt' if and only if `name` is", "type must be 'Exempt' if and only if name is"),
    ("1.34", r"when `hostUsers` is false", "when `pod.Spec.HostUsers` is false"),
    ("EnvFiles", r"`configMapKeyRef`, `secretKeyRef` or `fileKeyRef`", "`configMapKeyRef` or `secretKeyRef`"),
    ("1.34", r"((?:at most|more than) 1 (?:item|byte))$", r"\1s"),
    ("1.34", r"^(spec\.parameters\.(kind|name): Required value)$", r"\1: \2 is required"),
    ("1.34", r"must be equal to or after `startTime`", "completionTime cannot be set before startTime"),
    ("1.34", r"must be empty for finished job", "uncountedTerminatedPods needs to be empty for finished job"),
)  # fmt: skip
"""Each entry is (the release or feature gate that changed a message, a pattern for the new message, the old
wording). The newest changes come first.
"""
_WARNINGS_ADDED_BY_RELEASE: Final = (
    (
        "ExcludeAdmissionWebhookVirtualResources",
        "is excluded from admission webhooks; this rule will have no effect",
    ),
    ("1.37", "x-kubernetes-list-type: set for items of type"),
    ("1.36", "spec.externalIPs is deprecated"),
    ("1.36", "are reserved for static manifest-based configurations"),
    ("1.35", 'spec.trafficDistribution: "PreferClose" is deprecated'),
    ("1.35", "spec.serviceAccountTokenInSecrets is unset"),
    ("1.34", "is ignored for headless services"),
    ("1.34", "unrecognized format "),
)
"""Pairs of (Kubernetes version or feature gate, substring of a warning that it introduced)."""
_REASONS: Final = frozendict({"Invalid value": "FieldValueInvalid", "Required value": "FieldValueRequired", "Forbidden": "FieldValueForbidden"})  # fmt: skip
_NON_STANDARD_IP_WARNING_RE: Final = re.compile(
    r'(non-standard (?:IP address|CIDR value) "[^"]*") is invalid'
)
_ERROR_WITH_JSON_VALUE_RE: Final = re.compile(
    r"(?:Invalid value|Duplicate value|Unsupported value|Not found): (?=\{|\[(?!\]\w)|null)"
)


def adapt_warnings_to_version(warnings: list[str], features: EnabledFeatureGates) -> list[str]:
    later = [part for release, part in _WARNINGS_ADDED_BY_RELEASE if release not in features]
    kept = [text for text in warnings if not any(part in text for part in later)]
    if "1.36" in features:
        return kept
    if "GitRepoVolumeDriver" in features:  # this gate can only be on before 1.36
        kept = [text.removesuffix(", and disabled by default in v1.33+") for text in kept]
    return [
        _NON_STANDARD_IP_WARNING_RE.sub(r"\1 will be considered invalid in a future Kubernetes release", text)
        for text in kept
    ]


def reword_error_for_version(error: ApiError, features: EnabledFeatureGates, *, is_custom: bool) -> ApiError:
    """Rewrites a validation error in the wording of the server's version. Other errors, including webhook
    errors, are unchanged.
    """
    details = error.details
    if (
        error.code != 422
        or details is None
        or not details.causes
        or get_error_source(error) == "webhook-denial"
    ):
        return error
    said = _join_causes(details.causes)
    if not error.message.endswith(said):
        return error
    causes = tuple(_reword_cause(cause, features, is_custom=is_custom) for cause in details.causes)
    message = error.message.removesuffix(said) + _join_causes(causes)
    reworded = ApiError(error.code, error.reason, message, replace(details, causes=causes))
    source = get_error_source(error)
    return reworded if source is None else with_error_source(reworded, source)


def _join_causes(causes: tuple[StatusCause, ...]) -> str:
    return aggregate_error_messages(f"{cause.field}: {cause.message}" for cause in causes)


def _reword_cause(cause: StatusCause, features: EnabledFeatureGates, *, is_custom: bool) -> StatusCause:
    text = given = f"{cause.field}: {cause.message}"
    for release, pattern, before in _ERROR_REWORDINGS:
        # For a custom resource, reword only the errors in metadata. Its other errors come from the CRD's
        # schema.
        if release not in features and (not is_custom or cause.field.startswith("metadata")):
            text = re.sub(pattern, before, text, count=1)
    if text != given:
        field, message = (
            (cause.field, text[len(cause.field) + 2 :])
            if text.startswith(f"{cause.field}: ")
            else text.split(": ", 1)
        )
        reason = _REASONS.get(message.partition(":")[0], cause.reason)
        cause = StatusCause(reason=reason, message=message, field=field)
    if "1.34" not in features and (label := _ERROR_WITH_JSON_VALUE_RE.match(cause.message)):
        try:
            value, end = json.JSONDecoder().raw_decode(cause.message, label.end())
            shown = _format_go_value(value, is_untyped=is_custom and not cause.field.startswith("metadata"))
        except ValueError, RecursionError:  # a struct or a truncated value can't be reformatted
            return cause
        return replace(cause, message=f"{label[0]}{shown}{cause.message[end:]}")
    return cause


def _format_go_value(value: Any, *, is_untyped: bool) -> str:
    """Formats a value like Go's ``%#v``, as error messages did before Kubernetes 1.34.

    Raises ValueError for a struct.
    """
    if value is None:
        return '"null"'
    if is_untyped:
        return _format_untyped_go_value(value)
    if isinstance(value, list) and all(isinstance(each, str) for each in value):
        return _format_untyped_go_value(value).replace("[]interface {}", "[]string", 1)
    if isinstance(value, dict) and all(
        isinstance(each, str) and not key[:1].isupper() for key, each in value.items()
    ):
        return _format_untyped_go_value(value).replace("interface {}", "string", 1)
    raise ValueError(value)  # Go's output would contain pointer addresses


def _format_untyped_go_value(value: Any) -> str:
    if isinstance(value, dict):
        entries = ", ".join(f"{quote(key)}:{_format_untyped_go_value(value[key])}" for key in sorted(value))
        return f"map[string]interface {{}}{{{entries}}}"
    if isinstance(value, list):
        return f"[]interface {{}}{{{', '.join(map(_format_untyped_go_value, value))}}}"
    return (
        quote(value)
        if isinstance(value, str)
        else "interface {}(nil)"
        if value is None
        else json.dumps(value)
    )
