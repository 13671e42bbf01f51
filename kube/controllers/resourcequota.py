"""Maintains the usage in the status of ResourceQuotas. Modelled on pkg/controller/resourcequota.

The API server charges a new object to the quota before it stores the object. A recount from the cache could
miss that object, and the quota would then admit too many. This controller therefore normally just subtracts
the usage of deleted objects. It recounts everything only for a new quota, for a quota that has been idle for
a while, and when a terminating pod is overdue, because a quota does not wait for lost nodes.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.resources import Amounts, add_amounts, amounts
from kube.api.quota.devices import UNKNOWN, Extended, extended_resources, is_made_for, maker_of
from kube.api.quota.scopes import in_scope
from kube.api.quota.usage import (
    concerned,
    is_claim_for_devices,
    overdue_at,
    pod_usage,
    printable,
    stated,
    usage,
)
from kube.api.resources import Resource
from kube.api.types.core_v1 import Pod, ResourceQuota, ResourceQuotaStatus
from kube.apimachinery.quantity import Quantity
from kube.client.cache.lister import Lister
from kube.client.keys import HasMetadata, meta_namespace_key
from kube.controllers.framework.interface import Environment, Result, Watch, left_behind, own_key

REST: Final = 5.0
"""The seconds that a quota must be idle before its usage is recounted."""
_MARGIN: Final = 0.1
"""Extra seconds to wait, to be sure that a deadline has passed."""
IGNORED: Final = (("", "events"), ("events.k8s.io", "events"))
_CLASSES: Final = ("resource.k8s.io", "deviceclasses")
NEEDED: Final = {"create", "delete", "list", "watch"}


def quotable(row: Resource) -> bool:
    return row.namespaced and set(row.verbs) >= NEEDED and (row.group, row.plural) not in IGNORED


def used_by(
    quota: ResourceQuota, row: Resource, obj: Any, now: float, extended: Extended = UNKNOWN
) -> Amounts:
    """Returns the part of an object's usage that the quota tracks."""
    names = concerned(row, quota.spec.hard, extended)
    if not names or not in_scope(quota, obj):
        return {}
    used = usage(row, obj, now, extended)
    return {name: used[name] for name in names if name in used}


class ResourceQuotaController:
    """Reconciles ResourceQuotas. Work queue keys are ``namespace/name``."""

    name = "resourcequota"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._listers = environment.listers
        self._quotas: Lister[ResourceQuota] = environment.listers.lister(ResourceQuota)
        self._rows: dict[tuple[str, str, str], Resource] = {}
        self._classes: Lister[Any] | None = None
        """The DeviceClass lister, or None if that resource is not served."""
        self._freed: dict[str, Amounts] = {}
        """The released usage that has not been subtracted yet, by quota key."""
        self._seen: dict[str, str] = {}
        """The resource version of each quota at its last reconcile."""
        self._resting: set[str] = set()
        """The quotas that were recounted while idle, and need no further recount."""

    def watches(self) -> Sequence[Watch[Any]]:
        rows = self._client.resources.storages()
        others = [watch for row in rows if (watch := self.watch_of(row)) is not None]
        classes = [Watch(row.gvr, self._reclassified) for row in rows if (row.group, row.plural) == _CLASSES]
        for watch in classes:
            self._classes = self._listers.lister(watch.kind)
        return (Watch(ResourceQuota, own_key), *classes, *others)

    def watch_of(self, row: Resource) -> Watch[Any] | None:
        if not quotable(row):
            return None
        self._rows[row.gvr] = row
        return Watch(row.gvr, partial(self._changed, row))

    def forget_kind(self, row: Resource) -> None:
        self._rows.pop(row.gvr, None)

    def _changed(self, row: Resource, old: HasMetadata | None, new: HasMetadata | None) -> Iterable[str]:
        """Records the usage that an object released by being deleted, shrinking or terminating, and returns
        the affected quotas.
        """
        if old is None:
            if new is not None and self._resting:
                self._expect_count(row, new)
            return ()
        quotas = self._quotas.list(namespace=old.metadata.namespace)
        for quota in quotas:
            self._expect_end(quota, new)
        return [meta_namespace_key(quota) for quota in quotas if self._free(quota, row, old, new)]

    def _expect_count(self, row: Resource, new: HasMetadata) -> None:
        """Schedules a recount after an object is added, because a stale cache may have missed it in the last count."""
        for quota in self._quotas.list(namespace=new.metadata.namespace):
            key = meta_namespace_key(quota)
            if key in self._resting and concerned(row, quota.spec.hard, self._extended(row)):
                self._resting.remove(key)
                self._environment.enqueue_after(key, REST)

    def _reclassified(self, old: Any | None, new: Any | None) -> Iterable[str]:
        """Schedules a recount when the extended resource of a DeviceClass is added, removed or changed."""
        before, after = (extended_resources([each] if each is not None else ()) for each in (old, new))
        if before != after:
            names = Extended(before).names() | Extended(after).names()
            for quota in self._quotas.list():
                if not names.isdisjoint(quota.spec.hard):
                    self._environment.enqueue_after(meta_namespace_key(quota), REST)
        return ()

    def _extended(self, row: Resource) -> Extended:
        if self._classes is None or not is_claim_for_devices(row):
            return UNKNOWN
        return Extended(extended_resources(self._classes.list()))

    def _expect_end(self, quota: ResourceQuota, obj: HasMetadata | None) -> None:
        """Schedules a recount for the time at which a terminating pod becomes overdue."""
        overdue = overdue_at(obj) if isinstance(obj, Pod) else None
        if overdue is not None and (left := overdue - self._environment.now()) >= 0:
            self._environment.enqueue_after(meta_namespace_key(quota), left + _MARGIN)

    def _free(self, quota: ResourceQuota, row: Resource, old: Any, new: HasMetadata | None) -> bool:
        now = self._environment.now()
        extended = self._extended(row)
        if extended.resources and maker_of(old):  # its usage depends on its pod, so recount
            self._environment.enqueue_after(meta_namespace_key(quota), REST)
            extended = UNKNOWN
        freed = used_by(quota, row, old, now, extended)
        after = {} if new is None or not freed else used_by(quota, row, new, now, extended)
        less = {
            name: value - after.get(name, 0) for name, value in freed.items() if value > after.get(name, 0)
        }
        if less:
            add_amounts(self._freed.setdefault(meta_namespace_key(quota), {}), less)
        return bool(less)

    def differences(self) -> Iterable[str]:
        return left_behind({**self._seen, **self._freed}, self._quotas)

    async def reconcile(self, key: str) -> Result:
        freed = self._freed.pop(key, {})
        self._resting.discard(key)
        quota = self._quotas.get_by_key(key)
        if quota is None:
            self._seen.pop(key, None)
            return Result()
        version = quota.metadata.resource_version
        for gvr in [each for each in self._rows if self._client.resources.get(*each) is None]:
            del self._rows[gvr]  # its CRD was deleted
        names = {name for row in self._rows.values() for name in concerned(row, quota.spec.hard)}
        is_known = quota.spec.hard == quota.status.hard and names == set(quota.status.used)
        is_new = not is_known or key not in self._seen
        is_at_rest = not is_new and not freed and self._seen[key] == version
        held = quota.status.used
        if is_at_rest:
            self._resting.add(key)
        if is_new or is_at_rest:
            used, like = self._count(quota)
        else:
            used = {name: max(0, value - freed.get(name, 0)) for name, value in amounts(held).items()}
            like = held
        if not is_known or used != amounts(held):
            status = ResourceQuotaStatus(hard=quota.spec.hard, used=printable(used, like))
            try:
                quota = await self._client.update_status(replace(quota, status=status))
            except Exception:
                add_amounts(self._freed.setdefault(key, {}), freed)
                raise
        self._seen[key] = quota.metadata.resource_version
        return Result(None if is_at_rest else REST)

    def _count(self, quota: ResourceQuota) -> tuple[Amounts, Mapping[str, Quantity]]:
        """Recounts the quota's usage. Also returns sample quantities that determine its formatting. Limits
        that match no resource are omitted.
        """
        now = self._environment.now()
        used: Amounts = {}
        like: dict[str, Quantity] = {}
        for row in self._rows.values():
            extended = self._extended(row)
            names = concerned(row, quota.spec.hard, extended)
            if names:
                add_amounts(used, dict.fromkeys(names, 0))
                objects = self._listers.lister(row.gvr).list(namespace=quota.metadata.namespace)
                for obj in objects:
                    self._expect_end(quota, obj)
                    known = self._charged(obj, objects, extended) if extended.resources else extended
                    more = used_by(quota, row, obj, now, known)
                    add_amounts(used, more)
                    if not more.keys() <= like.keys():
                        like = {**stated(obj), **like}
        return used, like

    def _charged(self, claim: Any, claims: Iterable[Any], extended: Extended) -> Extended:
        """Returns ``extended`` with the usage already charged to the pod that the ResourceClaim was generated
        for, if any.
        """
        name = maker_of(claim)
        pod = self._listers.lister(Pod).get(claim.metadata.namespace, name) if name else None
        if pod is None or not is_made_for(claim, pod, claims):
            return extended
        return Extended(extended.resources, pod_usage(pod, self._environment.now()))
