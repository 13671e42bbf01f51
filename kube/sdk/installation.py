"""Builds the CRDs and webhook configurations of operators without a server."""

from collections.abc import Sequence
from typing import Any, Final

from kube.api.resources import build_builtin_resource_table
from kube.client.classes.model import CustomResource
from kube.client.kinds import Kind, is_user_class, resolve_resource
from kube.sdk.controller import Operator
from kube.sdk.crd.definition import build_crd, get_gvr, group_versions, to_manifest
from kube.sdk.webhooks import configuration
from kube.sdk.webhooks.configuration import WebhookAddress, WebhookRoute
from kube.sdk.webhooks.webhook import Conversion

_INJECT_CA: Final = "cert-manager.io/inject-ca-from"


def has_webhooks(value: object) -> bool:
    return isinstance(value, Operator) and bool(value._hooks)  # noqa: SLF001  # internal API


def build_manifests(
    classes: Sequence[type[CustomResource]], operators: Sequence[Operator], address: WebhookAddress
) -> list[dict[str, Any]]:
    """Raises TypeError for a class without a valid CRD, and LookupError for a kind that only a server knows."""
    routes = {
        each: [WebhookRoute(kind, _find_gvr(kind), hook) for kind, hook in each._hooks]  # noqa: SLF001  # internal API
        for each in operators
    }
    hooks = [route.hook for each in routes.values() for route in each]
    converted = [cls for hook in hooks if isinstance(hook, Conversion) for cls in hook.classes]
    manifests = [to_manifest(build_crd(*each)) for each in group_versions([*converted, *classes])]
    crds = {each["metadata"]["name"]: each for each in manifests}
    for operator, found in routes.items():
        name = operator._get_name(found)  # noqa: SLF001  # internal API
        paths = configuration.assign_paths(found)
        own = address._replace(service=address.service or f"{name}/{name}")
        callers = configuration.build_admission_configurations(name, paths, own)
        manifests += callers
        for crd, conversion in configuration.build_conversions(paths, own).items():
            crds[crd]["spec"]["conversion"] = conversion
            callers.append(crds[crd])
        if not (own.ca or own.url):
            for each in callers:
                each["metadata"]["annotations"] = {_INJECT_CA: own.service}
    return manifests


def _find_gvr(kind: Kind[Any]) -> tuple[str, str, str]:
    try:
        return resolve_resource(build_builtin_resource_table(), kind).gvr
    except LookupError:
        if is_user_class(kind):
            return get_gvr(kind)
        if isinstance(kind, tuple):
            return kind
        raise LookupError(
            f"{kind} is not a built-in kind: give its Webhook a class, or (GROUP, VERSION, PLURAL)"
        ) from None
