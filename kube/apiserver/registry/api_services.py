"""The APIService strategy and its Available condition."""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.apiregistration_v1 import APIService, APIServiceCondition, APIServiceStatus
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy

Outcome = tuple[str, str, str]
"""The (status, reason, message) of the Available condition."""

LOCAL_AVAILABLE_CONDITION: Final = ("True", "Local", "Local APIServices are always available")


def with_available_condition(service: APIService, outcome: Outcome, now: float) -> APIService:
    """Returns the APIService with its Available condition updated, or `service` itself if nothing changes."""
    status, reason, message = outcome
    before = find_condition(service.status.conditions, "Available")
    if before is not None and (before.status, before.reason, before.message) == outcome:
        return service
    since = (
        time_from_unix_seconds(now)
        if before is None or before.status != status
        else before.last_transition_time
    )
    condition = APIServiceCondition(
        type="Available", status=status, reason=reason, message=message, last_transition_time=since
    )
    others = tuple(each for each in service.status.conditions if each.type != "Available")
    return replace(service, status=APIServiceStatus(conditions=(*others, condition)))


class APIServiceStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: Any) -> Any:
        """Marks a local APIService as available immediately."""
        obj = super().prepare_for_create(ctx, obj)
        return (
            obj
            if obj.spec.service is not None
            else with_available_condition(obj, LOCAL_AVAILABLE_CONDITION, ctx.now)
        )
