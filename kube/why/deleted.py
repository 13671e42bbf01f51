"""Explains why a pod was deleted, using its events (which outlive it by an hour) and the server's history."""

from typing import Final

from kube.api.printers.duration import human_duration
from kube.api.types.core_v1 import Event, ObjectReference, Pod
from kube.apimachinery import fields
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.v1 import OwnerReference
from kube.client.typed import TypedClient
from kube.why.evidence import WhyFinding, event_first_seen_time, event_last_seen_time

_EVICTION_REASONS: Final = (
    "DeviceTaintManagerEviction",
    "Evicted",
    "NodeControllerEviction",
    "Preempted",
    "Preempting",
    "TaintManagerEviction",
)
"""Event reasons that explain an eviction."""
_CANCELLED_EVICTION_PREFIX: Final = "Cancelling"
"""The message prefix of an eviction event that reports a cancelled eviction."""
_DELETED_BY_OWNER_REASON: Final = "SuccessfulDelete"
_FIRST_EVENT_REASONS: Final = ("FailedScheduling", "Scheduled")
"""The event reasons that mark the start of a pod's life. Older events belong to an earlier pod with the same
name.
"""


async def explain_deletion(
    client: TypedClient, name: str, namespace: str, now: float
) -> tuple[WhyFinding, ...]:
    """Returns why the pod was deleted, or an empty tuple if it has no events or the user can't read them."""

    async def list_events(selector: str) -> list[Event]:
        listed = await client.list(Event, namespace=namespace, field_selector=selector)
        return sorted(listed.items, key=event_last_seen_time)

    try:
        own = await list_events(f"involvedObject.kind=Pod,involvedObject.name={fields.escape_value(name)}")
        by_owner = [
            each
            for each in await list_events(f"reason={_DELETED_BY_OWNER_REASON}")
            if name in each.message.split()
        ]
    except ApiError:
        return ()
    causes = [
        each
        for each in own
        if each.reason in _EVICTION_REASONS and not each.message.startswith(_CANCELLED_EVICTION_PREFIX)
    ]
    if not (causes or by_owner or own):
        return ()
    uid = own[-1].involved_object.uid if own else ""
    first = [each for each in own if each.reason in _FIRST_EVENT_REASONS and each.involved_object.uid == uid]
    began = min(map(event_first_seen_time, first), default=0.0)
    causes, by_owner = (
        [each for each in found if event_last_seen_time(each) >= began] for found in (causes, by_owner)
    )
    if not causes and not by_owner:
        if lost := await _explain_deleted_owner(client, own[-1].involved_object):
            return (lost,)
        text = "No event says why the pod is deleted, so a user or another program has probably deleted it."
        return (WhyFinding("Deleted", f"{text} Its last event: {own[-1].message.strip()}"),)
    last = (causes or by_owner)[-1]
    who = last.involved_object
    subject = f"{who.kind} {who.name}: " if last in by_owner else ""
    ago = human_duration(now - event_last_seen_time(last))
    return (WhyFinding(last.reason, f"The pod is deleted. {ago} ago: {subject}{last.message.strip()}"),)


async def _explain_deleted_owner(client: TypedClient, pod: ObjectReference) -> WhyFinding | None:
    """Returns a finding if all of the pod's owners have been deleted. This needs the pod's last version from
    the server's history.
    """
    try:
        listed = await client.list(
            Pod,
            namespace=pod.namespace,
            field_selector=f"metadata.name={pod.name}",
            resource_version=pod.resource_version,
            resource_version_match="Exact" if pod.resource_version else "",
        )
        owners = [
            owner
            for each in listed.items
            if each.metadata.uid == pod.uid
            for owner in each.metadata.owner_references
        ]
        if not owners or any([await _owner_exists(client, owner, pod.namespace) for owner in owners]):
            return None
    except ApiError:
        return None
    names = " and ".join(f"{owner.kind} {owner.name}" for owner in owners)
    text = f"The garbage collector has deleted the pod, because its owner does not exist: {names}."
    return WhyFinding("OwnerGone", text)


async def _owner_exists(client: TypedClient, owner: OwnerReference, namespace: str) -> bool:
    """Returns whether the owner still exists with the same UID. Raises ApiError."""
    resource = client.resources.by_api_version(owner.api_version, owner.kind)
    if resource is None:
        return True  # assume that an owner of an unknown kind exists
    try:
        found = await client.get(resource, owner.name, namespace=namespace)
    except ApiError as error:
        if is_not_found(error):
            return False
        raise
    return bool(found.metadata.uid == owner.uid)
