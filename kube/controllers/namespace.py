"""Deletes the content of namespaces that are being deleted, pods first, and then removes their finalizer.
Semantics: pkg/controller/namespace with its ``deletion`` package; KEP-5080 (ordered deletion); the API page
"Namespace".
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
from kube.apimachinery.errors import ApiError, ignoring, is_method_not_supported, is_not_found
from kube.apimachinery.meta.accessor import find_condition, set_condition
from kube.apimachinery.time import from_seconds, to_seconds
from kube.client import extension_kinds
from kube.client.keys import HasMetadata
from kube.controllers.framework.interface import Environment, Result, Watch, left_behind, own_key

FINALIZER: Final = "kubernetes"
PODS: Final = ("", "pods")
FINALIZER_ESTIMATE: Final = 15
"""The seconds that finalizers of the content are expected to take."""
FIRST_RETRY: Final = 0.25
"""The first pause in seconds. Each further one is twice as long, up to half of the estimate and a second."""

OK: Final[Mapping[str, tuple[str, str]]] = {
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
"""Reason and message of each condition while its status is False, in the order in which they are added."""


class Remains(Struct, frozen=True):
    """The objects that are left after one pass, and the ``estimate`` in seconds until they are gone."""

    resources: Mapping[str, int] = field(default_factory=dict)
    finalizers: Mapping[str, int] = field(default_factory=dict)
    estimate: int = 0
    errors: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    """The group versions whose extension server does not answer, so that objects may be left there."""

    def __add__(self, other: "Remains") -> "Remains":
        return Remains(
            {**self.resources, **other.resources},
            Counter(self.finalizers) + Counter(other.finalizers),
            max(self.estimate, other.estimate),
            self.errors + other.errors,
            self.unknown + other.unknown,
        )


NOTHING: Final = Remains()


def failures(remains: Remains) -> dict[str, tuple[str, str]]:
    """Reason and message of the conditions whose status is True."""
    found = {}
    if remains.unknown:
        each = sorted(f"{name}: stale GroupVersion discovery: {name}" for name in remains.unknown)
        why = f"unable to retrieve the complete list of server APIs: {', '.join(each)}"
        message = f"Discovery failed for some groups, {len(each)} failing: {why}"
        found["NamespaceDeletionDiscoveryFailure"] = ("DiscoveryFailed", message)
    if remains.errors:
        text = ", ".join(sorted(remains.errors))
        message = f"Failed to delete all resource types, {len(remains.errors)} remaining: {text}"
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


def conditions(
    old: tuple[NamespaceCondition, ...], remains: Remains, now: float
) -> tuple[NamespaceCondition, ...]:
    """All five conditions; the same tuple if nothing changes."""
    failing = failures(remains)
    moment = from_seconds(now)
    for kind, okay in OK.items():
        reason, message = failing.get(kind, okay)
        status = "True" if kind in failing else "False"
        held = find_condition(old, kind)
        if held is not None and (held.status, held.reason, held.message) == (status, reason, message):
            continue
        wanted = NamespaceCondition(
            type=kind, status=status, reason=reason, message=message, last_transition_time=moment
        )
        old = set_condition(old, wanted, moment)
    return old


def grace_of(pods: Iterable[Pod], deleted_at: float, now: float) -> int:
    """The longest grace period of the pods; 0 if it has passed since the deletion of the namespace."""
    longest = max(
        (pod.spec.termination_grace_period_seconds or 0 for pod in pods if not is_pod_terminal(pod)),
        default=0,
    )
    return 0 if now - deleted_at >= longest else longest


def remaining(row: Resource, namespace: str, items: Sequence[HasMetadata], estimate: int) -> Remains:
    """The objects of one resource that are left after its deletion."""
    if not items:
        return NOTHING
    finalizers = Counter(name for item in items for name in item.metadata.finalizers)
    errors: tuple[str, ...] = ()
    if not estimate:
        if finalizers:
            estimate = FINALIZER_ESTIMATE
        else:
            of = f"{row.api_version if row.group else '/' + row.version}, Resource={row.plural}"
            errors = (f"unexpected items still remain in namespace: {namespace} for gvr: {of}",)
    return Remains({f"{row.plural}.{row.group}": len(items)}, finalizers, estimate, errors)


def retry_after(estimate: int, attempt: int) -> float:
    return min(FIRST_RETRY * 2.0 ** min(attempt, 30), estimate / 2 + 1)


class NamespaceController:
    """One key is the name of a namespace."""

    name = "namespace"
    workers = 10

    def __init__(self, environment: Environment, deletion_delay: float = 0.0) -> None:
        """``deletion_delay`` is the time in seconds between the deletion of a namespace and that of its
        content. During this time, ``kubectl delete -f`` can still find the content of the same file.
        """
        self._environment = environment
        self._deletion_delay = deletion_delay
        self._client = environment.client
        self._namespaces = environment.listers.lister(Namespace)
        self._attempts: dict[str, tuple[int, float]] = {}
        """The number of passes that have left something, and the earliest time of the next one."""

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Namespace, own_key), Watch(Pod, self._namespace_of_ended_pod))

    def _namespace_of_ended_pod(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        """Reconcile when a pod has ended, not only when its grace period is over."""
        if new is None and old is not None and old.metadata.namespace in self._attempts:
            return (old.metadata.namespace,)
        return ()

    def differences(self) -> Iterable[str]:
        return left_behind(self._attempts, self._namespaces)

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
        with ignoring(is_not_found):
            namespace = await self._client.get(Namespace, key)
            return await self._empty(namespace, attempt)
        return Result()

    async def _empty(self, namespace: Namespace, attempt: int) -> Result:
        key = namespace.metadata.name
        if namespace.metadata.deletion_timestamp is None or FINALIZER not in namespace.spec.finalizers:
            return Result()
        remains = await self._delete_content(namespace)
        namespace = await self._write_conditions(namespace, remains)
        if remains.errors:
            raise ApiError(500, "InternalError", "; ".join(remains.errors))
        if remains.resources or remains.unknown:
            self._attempts[key] = (attempt + 1, self._environment.monotonic() + FIRST_RETRY)
            return Result(retry_after(remains.estimate, attempt))
        await self._finalize(namespace)
        return Result()

    async def _delete_content(self, namespace: Namespace) -> Remains:
        """Everything else is deleted after the pods are gone, or if they can't be deleted."""
        extensions, unknown = await extension_kinds.extension_kinds(self._client)
        rows = [
            row
            for row in (*self._client.resources.storages(), *extensions)
            if row.namespaced and {"delete", "list"} <= set(row.verbs)
        ]
        pods = [row for row in rows if (row.group, row.plural) == PODS]
        remains = Remains(estimate=FINALIZER_ESTIMATE if unknown else 0, unknown=tuple(unknown))
        remains += await self._delete_all(namespace, pods)
        if remains.resources:
            return remains
        return remains + await self._delete_all(namespace, [row for row in rows if row not in pods])

    async def _delete_all(self, namespace: Namespace, rows: Sequence[Resource]) -> Remains:
        results = await self._environment.gather(
            [partial(self._delete_resource, namespace, row) for row in rows]
        )
        total = NOTHING
        for result in results:
            if result is not NOTHING:  # as for nearly all of hundreds of kinds
                total += Remains(errors=(str(result),)) if isinstance(result, Exception) else result
        return total

    async def _delete_resource(self, namespace: Namespace, row: Resource) -> Remains:
        name = namespace.metadata.name
        with ignoring(is_not_found):  # the resource may no longer be served
            if items := await self._list(row, name):
                await self._delete_items(row, name, items)
                left = await self._list(row, name)
                deleted_at = namespace.metadata.deletion_timestamp
                assert deleted_at is not None
                pods = items if (row.group, row.plural) == PODS else ()
                estimate = grace_of(pods, to_seconds(deleted_at), self._environment.now())
                return remaining(row, name, left, estimate)
        return NOTHING

    async def _list(self, row: Resource, namespace: str) -> Sequence[Any]:
        return (await self._client.list(row, namespace=namespace)).items

    async def _delete_items(self, row: Resource, namespace: str, items: Sequence[HasMetadata]) -> None:
        if "deletecollection" in row.verbs:
            await self._client.delete_collection(row, namespace=namespace, propagation_policy="Background")
            return
        for item in items:
            with ignoring(is_not_found, is_method_not_supported):
                await self._client.delete(row, item.metadata.name, namespace=namespace)

    async def _write_conditions(self, namespace: Namespace, remains: Remains) -> Namespace:
        held = namespace.status.conditions
        wanted = conditions(held, remains, self._environment.now())
        if wanted is held:
            return namespace
        status = replace(namespace.status, conditions=wanted)
        return await self._client.update_status(replace(namespace, status=status))

    async def _finalize(self, namespace: Namespace) -> None:
        """Remove the finalizer. The server then deletes the namespace. After a conflict, the queue tries again."""
        kept = tuple(name for name in namespace.spec.finalizers if name != FINALIZER)
        finalized = replace(namespace, spec=replace(namespace.spec, finalizers=kept))
        with ignoring(is_not_found):
            await self._client.update(finalized, subresource="finalize")
