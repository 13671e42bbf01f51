"""Records which requests the webhooks and policies that a copy can't run would have seen. This module does no I/O."""

from collections.abc import Iterator
from functools import partial
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from kube.api.types.admissionregistration_v1 import MatchResources, NamedRuleWithOperations, ServiceReference


class AdmissionHook(Struct, frozen=True, kw_only=True):
    kind: str
    name: str
    created: str
    """The creationTimestamp of the webhook configuration or policy."""
    match: MatchResources
    required_service: ServiceReference | None = None
    """The Service of a webhook whose failure refuses the request."""


def iter_admission_hooks(obj: Any) -> Iterator[AdmissionHook]:
    """Yields the hooks of a webhook configuration or an admission policy, and nothing for an APIService."""
    build = partial(
        AdmissionHook, kind=obj.kind, name=obj.metadata.name, created=obj.metadata.creation_timestamp or ""
    )
    for each in getattr(obj, "webhooks", ()):
        match = MatchResources(
            resource_rules=tuple(NamedRuleWithOperations(**asdict(rule)) for rule in each.rules),
            namespace_selector=each.namespace_selector,
            object_selector=each.object_selector,
        )
        yield build(
            match=match,
            required_service=None if each.failure_policy == "Ignore" else each.client_config.service,
        )
    if obj.kind.endswith("AdmissionPolicy") and obj.spec.match_constraints is not None:
        yield build(match=obj.spec.match_constraints)
