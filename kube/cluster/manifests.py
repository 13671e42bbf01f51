"""Applies the ``manifests`` of a cluster whose store outlives it. An object is applied only if its manifest has
changed since the last start, so a restart keeps what was changed or deleted at run time.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from itertools import filterfalse
from typing import Any, Final, NamedTuple

import msgspec

from kube.apimachinery.errors import ApiError, ConflictError, get_error_source
from kube.base.concurrency.offload import compute_in_thread
from kube.base.concurrency.tasks import wait_for_task
from kube.base.logging import USER, get_logger
from kube.base.on_demand import import_packages
from kube.base.unpatched import asyncio
from kube.cluster.installer import ManifestInstaller, OwnCluster, find_connection
from kube.cluster.manifest_changes import (
    compute_digest,
    describe_item,
    explain_immutable_change,
    identify,
    is_immutable_change,
    merge_definitions,
    warn_of_removed_objects,
)
from kube.cluster.start import StartupTaskRunner
from kube.sdk import manifest_reader, manifests
from kube.sdk.client import Client
from kube.sdk.lenient_apply import LenientApplyClient
from kube.sdk.sources import KINDS_APPLIED_FIRST, ManifestItem
from kube.store.errors import NoSpaceError
from kube.store.kv import Store
lazy from kube.cluster.charts.adoption import forget_earlier_versions, list_unchanged_fingerprints
lazy from kube.cluster.charts.helm import HelmError
lazy from kube.sdk.served_api import read_served_api

_DIGESTS_KEY: Final = b"/kube-actors/manifests"
"""Holds a digest of each applied manifest, and the ID of each object that an unfinished start may have overwritten.
It is not an API object, so that no webhook or policy can block it.
"""
WEBHOOK_WAIT_SECONDS: Final = 5.0
"""How long a start waits for a webhook that blocks a manifest. Its pod may be about to become ready."""
_RETRY_SECONDS: Final = 0.5
_MAX_RETRY_SECONDS: Final = 30.0
_SETTINGS_KINDS: Final = (("v1", "ConfigMap"), ("v1", "Secret"))


class ManifestRecord(NamedTuple):
    """Where the digests are. On a shared store, each ``place`` also has those of its own last start.

    A replica skips these too, or its restart would undo the manifests of another replica.
    """

    store: Store
    place: str = ""
    is_replica: bool = False

    async def read_own(self) -> set[str]:
        stored = (await self.store.range(self._own_key)).kvs if self.place else ()
        return msgspec.json.decode(stored[0].value, type=set[str]) if stored else set()

    async def read_applied(self) -> set[str]:
        digests = await _read_digests(self.store)
        return digests | await self.read_own() if self.is_replica else digests

    async def write_own(self, digests: set[str]) -> None:
        if self.place and digests != await self.read_own():
            with suppress(NoSpaceError):  # a full store must not stop a start whose manifests are unchanged
                await self.store.put(self._own_key, msgspec.json.encode(sorted(digests)))

    @property
    def _own_key(self) -> bytes:
        return b"%s/%s" % (_DIGESTS_KEY, self.place.encode())


async def read_manifests(source: Any, client: Client) -> list[ManifestItem]:
    """Returns the objects, with a preview of those of each chart for the client's cluster."""
    if not manifest_reader.is_slow_to_read(source):
        return manifest_reader.read_manifests(source)
    import_packages(("urllib.request",))
    api = await read_served_api(client)
    return await compute_in_thread(partial(manifest_reader.read_manifests, source, api=api))


async def read_with_whole_charts(source: Any, client: Client, own: OwnCluster | None) -> list[ManifestItem]:
    """Like ``read_manifests``, but each chart is one item, whose digest is the fingerprint of its files."""
    if not manifest_reader.is_slow_to_read(source):
        return merge_definitions(manifest_reader.read_manifests(source))
    import_packages(("urllib.request",))
    items = await compute_in_thread(partial(manifest_reader.read_manifests, source, defers_charts=True))
    can_connect = find_connection(client, own) is not None
    for index, chart in enumerate(map(manifest_reader.get_whole_chart, items)):
        if chart is not None:
            chart.has_release = can_connect
            items[index] = items[index]._replace(digest=await compute_in_thread(chart.compute_fingerprint))
    api = await read_served_api(client)
    warn = get_logger(USER).warning
    await compute_in_thread(
        partial(manifest_reader.render_charts, items, api, warn, is_final=not can_connect)
    )
    return merge_definitions(items)


async def apply_to_new_store(client: Client, source: Any, own: OwnCluster | None = None) -> None:
    """Without ``own``, the cluster is treated as another one's: no existing release or Certificate is touched."""
    items = await read_with_whole_charts(source, client, own)
    apply = LenientApplyClient(client, is_first_apply=True).apply
    await ManifestInstaller(client, items, own).install(items, apply)


async def create_update(
    client: Client, record: ManifestRecord, source: Any, own: OwnCluster | None, kubectl: str
) -> ManifestUpdate:
    items = await read_with_whole_charts(source, client, own)
    unchanged: set[str] = set()
    if any(map(manifest_reader.get_whole_chart, items)):
        unchanged = await list_unchanged_fingerprints(record.store, await record.read_applied())
    installer = ManifestInstaller(client, items, own, unchanged)
    return ManifestUpdate(client, record, items, installer, kubectl=kubectl)


class ManifestUpdate:
    """One start's update of the objects.

    ``kubectl`` is the command that reaches this cluster, if it has a user at a terminal.
    """

    def __init__(
        self,
        client: Client,
        record: ManifestRecord,
        items: list[Any],
        installer: ManifestInstaller,
        *,
        kubectl: str = "",
    ) -> None:
        self._client = LenientApplyClient(client)
        self._record = record
        self._items = items
        self._installer = installer
        self._kubectl = kubectl
        self._webhook_error: Exception | None = None
        self._is_applied = False

    async def describe_changes(self) -> list[str]:
        return [describe_item(each) for each in await _find_changed(self._record, self._items)]

    async def apply_before_pods_start(self) -> None:
        """Leaves the objects that need a controller or a pod's webhook to ``finish``."""
        if await self._installer.waits_for_pods(await _find_changed(self._record, self._items)):
            return
        try:
            await self._apply(_may_need_running_cluster)
        except (ApiError, HelmError) as error:
            if _is_webhook_unavailable(error):
                self._webhook_error = error
            elif not _may_need_running_cluster(error):
                raise

    async def finish(self, steps: StartupTaskRunner) -> None:
        """A stored webhook that does not respond must not fail the start, because it may need a running cluster."""
        if not self._is_applied and self._webhook_error is None:
            try:
                await self._apply(_is_webhook_unavailable, has_data=steps.has_data)
            except (ApiError, HelmError) as error:
                if not steps.has_data or not _is_webhook_unavailable(error):
                    raise
                self._webhook_error = error
        if self._webhook_error is not None:
            retrying = steps.continue_in_background(self._apply_when_possible(), "manifests")
            if await wait_for_task(retrying, WEBHOOK_WAIT_SECONDS):
                retrying.result()
            else:
                get_logger(USER).warning(
                    "some manifests are not applied yet, and will be when a webhook responds",
                    reason=str(self._webhook_error),
                )
        await warn_of_removed_objects(
            self._client,
            self._record.store,
            self._record.place,
            manifest_reader.expand_charts(self._items),
            self._kubectl,
        )

    async def _apply_when_possible(self) -> None:
        applied = await _read_digests(self._record.store)
        late = [
            describe_item(each)
            for each in self._items
            if each.type in _SETTINGS_KINDS and compute_digest(each) not in applied
        ]
        seconds = _RETRY_SECONDS
        while not self._is_applied:
            await asyncio.sleep(seconds)
            try:
                await self._apply(_is_webhook_unavailable)
            except Exception as error:
                if not _is_webhook_unavailable(error):
                    get_logger(USER).error("the manifests could not be applied", error=str(error))
                    raise
                if not isinstance(error, ApiError):  # each attempt of Helm leaves a revision
                    seconds = min(2 * seconds, _MAX_RETRY_SECONDS)
        if late:
            get_logger(USER).warning(
                f"A webhook delayed {', '.join(late)}, so pods may have started with the previous values. "
                "Restart their workloads."
            )

    async def _apply(self, is_temporary: Callable[[Exception], bool], *, has_data: bool = True) -> None:
        if self._is_applied:
            return
        try:
            await _apply_changed(
                self._client, self._installer, self._record, self._items, is_temporary, has_data=has_data
            )
        except ApiError as error:
            item = manifests.find_rejected_item(error)
            if (
                item is not None
                and error.code in (403, 422)
                and await is_immutable_change(self._client, item)
            ):
                error.add_note(explain_immutable_change(item))
            raise
        self._is_applied = True


def _may_need_running_cluster(error: Exception) -> bool:
    """Admission rejects a pod until controllers have created its ServiceAccount and counted its quota. An error of
    Helm has no code.
    """
    return not isinstance(error, ApiError) or error.code == 403 or error.code >= 500


def _is_webhook_unavailable(error: Exception) -> bool:
    if isinstance(error, ApiError):
        return get_error_source(error) in ("webhook-call", "conversion-webhook")
    return isinstance(error, HelmError) and error.is_webhook_unavailable


async def _read_digests(store: Store) -> set[str]:
    stored = (await store.range(_DIGESTS_KEY)).kvs
    return msgspec.json.decode(stored[0].value, type=set[str]) if stored else set()


async def _find_changed(record: ManifestRecord, items: list[Any]) -> list[Any]:
    before, known = await _read_digests(record.store), await record.read_applied()
    return [each for each in items if compute_digest(each) not in known or identify(each.tree) in before]


async def _apply_changed(
    client: Client,
    installer: ManifestInstaller,
    record: ManifestRecord,
    items: list[Any],
    is_temporary: Callable[[Exception], bool],
    *,
    has_data: bool,
) -> None:
    store = record.store
    stored = (await store.range(_DIGESTS_KEY)).kvs
    before = await _read_digests(store)
    digests = [compute_digest(item) for item in items]
    changed = await _find_changed(record, items)
    unchanged = set(digests) - set(map(compute_digest, changed))
    superseded = unchanged - before
    charts = list(filter(manifest_reader.get_whole_chart, changed))
    await record.write_own(unchanged)
    if stored:
        if charts:  # as in _overwrite, so that a start with the previous chart upgrades to it again
            before |= {identify(each.tree) for each in charts}
            await store.put(_DIGESTS_KEY, msgspec.json.encode(sorted(before)))
        try:
            overwrite = partial(_overwrite, client, store, before)
            await installer.install(
                changed, partial(_apply_with_dependencies, client, overwrite, items=items)
            )
        except (ApiError, HelmError) as error:
            if not is_temporary(error):
                raise
            # Another manifest may repair the webhook. Record each, so that no retry undoes changes made at run time.
            applied = unchanged - superseded
            for item in filterfalse(manifest_reader.get_whole_chart, changed):
                with suppress(ApiError):
                    await client.apply([item], force=True)
                    applied.add(compute_digest(item))
                    await store.put(_DIGESTS_KEY, msgspec.json.encode(sorted(applied)))
            raise
    elif has_data:
        await installer.install(items, partial(_apply_unless_conflicting, client))
    else:
        await installer.install(items, client.apply)
    if changed or (before != unchanged and not superseded):
        await store.put(_DIGESTS_KEY, msgspec.json.encode(sorted(set(digests) - superseded)))
    await record.write_own(set(digests))
    if charts:
        await forget_earlier_versions(
            store, {identify(each.tree) for each in manifest_reader.expand_charts(charts)}
        )


async def _overwrite(client: Client, store: Store, record: set[str], items: list[Any]) -> None:
    """Adds the overwritten objects to ``record``. If this start fails, a rollback applies those again, and no others."""

    async def write(_: Any, tree: Any, **options: Any) -> Any:
        try:
            (written,) = await client.apply([tree], force=True, **options)
        except ApiError as error:
            if error.code >= 500:  # it may have been written
                record.add(identify(tree))
            raise
        record.add(identify(tree))
        return written

    if not items:
        return
    # If the process is killed, any of them may have been written.
    await store.put(
        _DIGESTS_KEY, msgspec.json.encode(sorted(record | {identify(each.tree) for each in items}))
    )
    try:
        await manifests.apply(items, client._decode_manifest_item, write, None, dry_run=False)  # noqa: SLF001  # internal API
    except ApiError:
        await store.put(_DIGESTS_KEY, msgspec.json.encode(sorted(record)))
        raise


async def _apply_with_dependencies(
    client: Client, apply: Callable[[list[Any]], Awaitable[None]], changed: list[Any], items: list[Any]
) -> None:
    try:
        await apply(changed)
    except ApiError as error:
        if error.code not in (400, 404):
            raise
        # The namespace or CRD of a changed object may have been deleted at run time.
        dependencies = [
            item for item in manifest_reader.expand_charts(items) if item.type in KINDS_APPLIED_FIRST
        ]
        missing = [item for item in dependencies if await client.get(item.tree, missing_ok=True) is None]
        await apply([*missing, *changed])


async def _apply_unless_conflicting(client: Client, items: list[Any]) -> None:
    """Without digests, as after an earlier release, it is unknown which side of a conflict is newer."""
    for item in sorted(items, key=lambda each: each.type not in KINDS_APPLIED_FIRST):
        try:
            await client.apply([item])
        except ConflictError as error:
            get_logger(USER).warning(
                "an object was changed at run time, and is kept until its manifest changes",
                object=f"{item.type[1]}/{item.tree['metadata']['name']}",
                conflict=error.message,
            )
