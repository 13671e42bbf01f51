"""Deletes the content of terminating namespaces, pods first, and then removes their finalizer. Modelled on
pkg/controller/namespace and its ``deletion`` package, KEP-5080 (ordered deletion), and the "Namespace"
documentation.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminal
from kube.api.resources import Resource
from kube.api.types.core_v1 import Namespace, NamespaceCondition, Pod
from kube.apimachinery.errors import ApiError, ignoring_errors, is_method_not_supported, is_not_found
from kube.apimachinery.meta.accessor import find_condition, set_condition
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.client import extension_kinds
from kube.client.keys import HasMetadata
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    describe_keys_missing_from_cache,
    own_key,
)

FINALIZER: Final = "kubernetes"
PODS: Final = ("", "pods")
FINALIZER_ESTIMATE_SECONDS: Final = 15
"""The estimated time, in seconds, that a namespace's objects need to run their finalizers."""
FIRST_RETRY_SECONDS: Final = 0.25
"""The first retry delay for a namespace that is not empty yet. It doubles with each retry."""

OK_CONDITIONS: Final[Mapping[str, tuple[str, str]]] = frozendict(
    {
        "NamespaceDeletionDiscoveryFailure": ("ResourcesDiscovered", "All resources successfully discovered"),
        "NamespaceDeletionGroupVersionParsingFailure": (
            "ParsedGroupVersions",
            "All legacy kube types successfully parsed",
        ),
        "NamespaceDeletionContentFailure": (
            "ContentDeleted",
            "All content successfully deleted, may be waiting on finalization",
        ),
        "NamespaceContentRemaining": ("ContentRemoved", "All content successfully removed"),
        "NamespaceFinalizersRemaining": (
            "ContentHasNoFinalizers",
            "All content-preserving finalizers finished",
        ),
    }
)
"""Maps each condition type to the (reason, message) to use when its status is False. Conditions are added in
this order.
"""


class RemainingContent(Struct, frozen=True):
    """The objects that remain in a namespace after one attempt to delete its content. ``estimate`` is the
    expected number of seconds until they are deleted.
    """

    resources: Mapping[str, int] = field(default_factory=dict)
    finalizers: Mapping[str, int] = field(default_factory=dict)
    estimate: int = 0
    errors: tuple[str, ...] = ()
    """The messages of failed requests."""
    unknown: tuple[str, ...] = ()
    """The group versions whose extension server is unavailable, and which may therefore still hold objects."""
    overdue: tuple[str, ...] = ()
    """A message for each resource whose objects have outlived the estimate. Kubernetes reports this as a
    failure in the namespace's conditions. It is normal for a pod that uses its whole grace period, because
    the estimate counts from the deletion of the namespace.
    """

    def __add__(self, other: RemainingContent) -> RemainingContent:
        return RemainingContent(
            {**self.resources, **other.resources},
            Counter(self.finalizers) + Counter(other.finalizers),
            max(self.estimate, other.estimate),
            self.errors + other.errors,
            self.unknown + other.unknown,
            self.overdue + other.overdue,
        )


NO_REMAINING_CONTENT: Final = RemainingContent()


def find_failing_conditions(remains: RemainingContent) -> dict[str, tuple[str, str]]:
    """Returns the (reason, message) of each problem that blocks the namespace's deletion, by condition type."""
    found = {}
    if remains.unknown:
        each = sorted(f"{name}: stale GroupVersion discovery: {name}" for name in remains.unknown)
        why = f"unable to retrieve the complete list of server APIs: {', '.join(each)}"
        message = f"Discovery failed for some groups, {len(each)} failing: {why}"
        found["NamespaceDeletionDiscoveryFailure"] = ("DiscoveryFailed", message)
    if each := sorted(remains.errors + remains.overdue):
        message = f"Failed to delete all resource types, {len(each)} remaining: {', '.join(each)}"
        found["NamespaceDeletionContentFailure"] = ("ContentDeletionFailed", message)
    if remains.resources:
        each = sorted(f"{name} has {count} resource instances" for name, count in remains.resources.items())
        message = f"Some resources are remaining: {', '.join(each)}"
        found["NamespaceContentRemaining"] = ("SomeResourcesRemain", message)
    if remains.finalizers:
        each = sorted(f"{name} in {count} resource instances" for name, count in remains.finalizers.items())
        message = f"Some content in the namespace has finalizers remaining: {', '.join(each)}"
        found["NamespaceFinalizersRemaining"] = ("SomeFinalizersRemain", message)
    return found


def update_deletion_conditions(
    old: tuple[NamespaceCondition, ...], remains: RemainingContent, now: float
) -> tuple[NamespaceCondition, ...]:
    """Returns all five deletion conditions. Returns ``old`` itself if nothing has changed."""
    failing = find_failing_conditions(remains)
    moment = time_from_unix_seconds(now)
    for kind, okay in OK_CONDITIONS.items():
        reason, message = failing.get(kind, okay)
        status = "True" if kind in failing else "False"
        held = find_condition(old, kind)
        if held is not None and (held.status, held.reason, held.message) == (status, reason, message):
            continue
        wanted = NamespaceCondition(type=kind, status=status, reason=reason, message=message)
        old = set_condition(old, wanted, moment)
    return old


def estimate_grace_period(pods: Iterable[Pod], deleted_at: float, now: float) -> int:
    """Returns the longest termination grace period among the pods. Returns 0 if that much time has already
    passed since the namespace was deleted.
    """
    longest = max(
        (pod.spec.termination_grace_period_seconds or 0 for pod in pods if not is_pod_terminal(pod)),
        default=0,
    )
    return 0 if now - deleted_at >= longest else longest


def summarize_remaining_objects(
    resource: Resource, namespace: str, items: Sequence[HasMetadata], estimate: int
) -> RemainingContent:
    """Summarizes the objects of one resource that remain after a deletion pass."""
    if not items:
        return NO_REMAINING_CONTENT
    finalizers = Counter(name for item in items for name in item.metadata.finalizers)
    overdue: tuple[str, ...] = ()
    if not estimate and not finalizers:
        of = f"{resource.api_version if resource.group else '/' + resource.version}, Resource={resource.plural}"
        overdue = (f"unexpected items still remain in namespace: {namespace} for gvr: {of}",)
    counts = {f"{resource.plural}.{resource.group}": len(items)}
    return RemainingContent(counts, finalizers, estimate or FINALIZER_ESTIMATE_SECONDS, overdue=overdue)


def compute_retry_delay(estimate: int, attempt: int) -> float:
    return min(FIRST_RETRY_SECONDS * 2.0 ** min(attempt, 30), estimate / 2 + 1)


class NamespaceController:
    """Deletes namespace content. Work queue keys are namespace names."""

    name = "namespace"
    workers = 10

    def __init__(self, environment: Environment, deletion_delay: float = 0.0) -> None:
        """``deletion_delay`` is the seconds between the deletion of a namespace and the deletion of its
        content. Without it, ``kubectl delete -f`` could get NotFound errors for objects that a file lists
        after their namespace.
        """
        self._environment = environment
        self._deletion_delay = deletion_delay
        self._client = environment.client
        self._namespaces = environment.listers.lister(Namespace)
        self._attempts: dict[str, tuple[int, float]] = {}
        """Maps each terminating namespace to (number of incomplete deletion attempts, earliest time of the
        next attempt).
        """

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Namespace, own_key), Watch(Pod, self._queue_keys_for_deleted_pod))

    def _queue_keys_for_deleted_pod(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        """Requeues a terminating namespace as soon as one of its pods is deleted, instead of waiting for the
        grace period.
        """
        if new is not None:
            return ()
        assert old is not None
        if old.metadata.namespace in self._attempts:
            return (old.metadata.namespace,)
        return ()

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache(self._attempts, self._namespaces)

    async def reconcile(self, key: str) -> Result:
        namespace = self._namespaces.get("", key)
        if namespace is None or namespace.metadata.deletion_timestamp is None:
            self._attempts.pop(key, None)
            return Result()
        now = self._environment.monotonic()
        attempt, not_before = self._attempts.setdefault(key, (0, now + self._deletion_delay))
        early = not_before - now
        if early > 0:
            return Result(early)
        with ignoring_errors(is_not_found):
            namespace = await self._client.get(Namespace, key)
            return await self._empty_and_finalize(namespace, attempt)
        return Result()

    async def _empty_and_finalize(self, namespace: Namespace, attempt: int) -> Result:
        key = namespace.metadata.name
        if namespace.metadata.deletion_timestamp is None or FINALIZER not in namespace.spec.finalizers:
            return Result()
        remains = await self._delete_content(namespace)
        namespace = await self._write_conditions(namespace, remains)
        if remains.errors:
            raise ApiError(500, "InternalError", "; ".join(remains.errors))
        if remains.resources or remains.unknown:
            self._attempts[key] = (attempt + 1, self._environment.monotonic() + FIRST_RETRY_SECONDS)
            return Result(compute_retry_delay(remains.estimate, attempt))
        await self._finalize_namespace(namespace)
        return Result()

    async def _delete_content(self, namespace: Namespace) -> RemainingContent:
        """Deletes the namespace's pods, and then its other objects once the pods are gone. If deleting the
        pods fails, the other objects are deleted anyway.
        """
        extensions, unknown = await extension_kinds.discover_extension_resources(self._client)
        resources = [
            resource
            for resource in (*self._client.resources.list_storage_version_resources(), *extensions)
            if resource.namespaced and {"delete", "list"} <= set(resource.verbs)
        ]
        pods = [resource for resource in resources if (resource.group, resource.plural) == PODS]
        remains = RemainingContent(
            estimate=FINALIZER_ESTIMATE_SECONDS if unknown else 0, unknown=tuple(unknown)
        )
        remains += await self._delete_resources(namespace, pods)
        if remains.resources:
            return remains
        return remains + await self._delete_resources(
            namespace, [resource for resource in resources if resource not in pods]
        )

    async def _delete_resources(
        self, namespace: Namespace, resources: Sequence[Resource]
    ) -> RemainingContent:
        results = await self._environment.gather(
            [partial(self._delete_objects_of_resource, namespace, resource) for resource in resources]
        )
        total = NO_REMAINING_CONTENT
        for result in results:
            # Most kinds have no objects, so skipping empty results saves time.
            if result is not NO_REMAINING_CONTENT:
                total += RemainingContent(errors=(str(result),)) if isinstance(result, Exception) else result
        return total

    async def _delete_objects_of_resource(self, namespace: Namespace, resource: Resource) -> RemainingContent:
        name = namespace.metadata.name
        with ignoring_errors(is_not_found):  # the resource may have stopped being served
            if items := await self._list_objects(resource, name):
                await self._delete_items(resource, name, items)
                left = await self._list_objects(resource, name)
                deleted_at = namespace.metadata.deletion_timestamp
                assert deleted_at is not None
                pods = items if (resource.group, resource.plural) == PODS else ()
                estimate = estimate_grace_period(pods, to_seconds(deleted_at), self._environment.now())
                return summarize_remaining_objects(resource, name, left, estimate)
        return NO_REMAINING_CONTENT

    async def _list_objects(self, resource: Resource, namespace: str) -> Sequence[Any]:
        return (await self._client.list(resource, namespace=namespace)).items

    async def _delete_items(self, resource: Resource, namespace: str, items: Sequence[HasMetadata]) -> None:
        if "deletecollection" in resource.verbs:
            await self._client.delete_collection(
                resource, namespace=namespace, propagation_policy="Background"
            )
            return
        for item in items:
            with ignoring_errors(is_not_found, is_method_not_supported):
                await self._client.delete(resource, item.metadata.name, namespace=namespace)

    async def _write_conditions(self, namespace: Namespace, remains: RemainingContent) -> Namespace:
        held = namespace.status.conditions
        wanted = update_deletion_conditions(held, remains, self._environment.now())
        if wanted is held:
            return namespace
        status = replace(namespace.status, conditions=wanted)
        return await self._client.update_status(replace(namespace, status=status))

    async def _finalize_namespace(self, namespace: Namespace) -> None:
        """Removes the namespace's ``kubernetes`` finalizer, after which the server deletes the namespace. A
        conflict error propagates, so that the work queue retries.
        """
        kept = tuple(name for name in namespace.spec.finalizers if name != FINALIZER)
        finalized = replace(namespace, spec=replace(namespace.spec, finalizers=kept))
        with ignoring_errors(is_not_found):
            await self._client.update(finalized, subresource="finalize")
