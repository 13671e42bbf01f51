"""Builds the objects that make an API server call an operator's webhooks. Does no I/O."""

from base64 import b64encode
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from kube.client.kinds import Kind, get_api_version_and_kind, get_user_class
from kube.sdk.webhooks.webhook import Admission, Conversion

CONFIGURATION_KINDS: Final = frozendict(
    {
        "mutate": "MutatingWebhookConfiguration",
        "validate": "ValidatingWebhookConfiguration",
    }
)


class WebhookRoute(NamedTuple):
    kind: Kind[Any]
    gvr: tuple[str, str, str]
    hook: Admission | Conversion


class WebhookAddress(NamedTuple):
    """Where the API server finds the webhooks: at a URL, or else behind a Service."""

    url: str = ""
    service: str = ""
    """``NAMESPACE/NAME``."""
    ca: bytes = b""

    def build_client_config(self, path: str) -> dict[str, Any]:
        config = {"caBundle": b64encode(self.ca).decode()} if self.ca else {}
        if self.url:
            return {"url": self.url.rstrip("/") + path, **config}
        namespace, _, name = self.service.partition("/")
        return {"service": {"namespace": namespace, "name": name, "path": path}, **config}


def assign_paths(routes: Iterable[WebhookRoute]) -> dict[str, WebhookRoute]:
    """Returns the routes by their URL path. Raises TypeError if a kind has two conversions."""
    paths: dict[str, WebhookRoute] = {}
    for route in routes:
        group, version, plural = route.gvr
        if isinstance(route.hook, Conversion):
            path = f"/convert.{plural}.{group}"
            if path in paths:
                raise TypeError(f"two Webhooks convert {plural}.{group}: pass all functions to one")
        else:
            suffix = f"{plural}.{version}.{group or 'core'}"
            path = f"/{route.hook.type}.{suffix}"
            if path in paths:
                path = f"/{route.hook.type}-{len(paths)}.{suffix}"
        paths[path] = route
    return paths


def list_versions(route: WebhookRoute, routes: Mapping[str, WebhookRoute]) -> list[str]:
    """Returns the route's version, and those that the operator can convert to it."""
    for _, _, hook in routes.values():
        if isinstance(hook, Conversion) and get_user_class(route.kind) in hook.classes:
            return [get_api_version_and_kind(each)[0].rpartition("/")[2] for each in hook.classes]
    return [route.gvr[1]]


def build_admission_configurations(
    name: str, routes: Mapping[str, WebhookRoute], address: WebhookAddress
) -> list[dict[str, Any]]:
    webhooks: dict[str, list[dict[str, Any]]] = {}
    for path, route in routes.items():
        _, (group, _, plural), hook = route
        if isinstance(hook, Admission):
            # A rule for one version would match nothing while the CRD lacks that version, as in a rollback.
            rule = {"apiGroups": [group], "apiVersions": list_versions(route, routes), "resources": [plural]}
            entry = {
                "name": path.removeprefix("/"),
                "admissionReviewVersions": ["v1"],
                "clientConfig": address.build_client_config(path),
                "rules": [{**rule, "operations": list(hook.operations)}],
                "sideEffects": "None",
            }
            webhooks.setdefault(CONFIGURATION_KINDS[hook.type], []).append(entry | hook.settings)
    api_version = "admissionregistration.k8s.io/v1"
    return [
        {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "webhooks": entries}
        for kind, entries in webhooks.items()
    ]


def build_conversions(
    routes: Mapping[str, WebhookRoute], address: WebhookAddress
) -> dict[str, dict[str, Any]]:
    """Returns ``spec.conversion`` for each CRD, by its name."""
    return {
        f"{plural}.{group}": {
            "strategy": "Webhook",
            "webhook": {
                "conversionReviewVersions": ["v1"],
                "clientConfig": address.build_client_config(path),
            },
        }
        for path, (_, (group, _, plural), hook) in routes.items()
        if isinstance(hook, Conversion)
    }
