"""Records which requests the webhooks and policies that a copy can't run would have seen. This module does no I/O."""

from collections.abc import Iterator
from typing import Any

from msgspec import Struct
from msgspec.structs import asdict

from kube.api.types.admissionregistration_v1 import MatchResources, NamedRuleWithOperations


class AdmissionHook(Struct, frozen=True, kw_only=True):
    kind: str
    name: str
    created: str
    """The creationTimestamp of the webhook configuration or policy."""
    match: MatchResources


def iter_admission_hooks(obj: Any) -> Iterator[AdmissionHook]:
    """Yields the hooks of a webhook configuration or an admission policy, and nothing for an APIService."""
    matches = [
        MatchResources(
            resource_rules=tuple(NamedRuleWithOperations(**asdict(rule)) for rule in each.rules),
            namespace_selector=each.namespace_selector,
            object_selector=each.object_selector,
        )
        for each in getattr(obj, "webhooks", ())
    ]
    if obj.kind.endswith("AdmissionPolicy") and obj.spec.match_constraints is not None:
        matches.append(obj.spec.match_constraints)
    created = obj.metadata.creation_timestamp or ""
    return (
        AdmissionHook(kind=obj.kind, name=obj.metadata.name, created=created, match=each) for each in matches
    )
