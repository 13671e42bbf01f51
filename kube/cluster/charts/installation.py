"""Brings one chart's release to the chart's files, with ``helm install`` or ``helm upgrade``.

A chart's output is not a function of its files: it may generate a password. So an unchanged chart is left alone.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from kube.apimachinery.errors import ApiError
from kube.base.concurrency.offload import compute_in_thread
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.cluster.charts import remote_hooks
from kube.cluster.charts.adoption import adopt_objects, find_stored_object, was_installed
from kube.cluster.charts.helm import Connect, HelmError, HookFailedError, run_helm, write_kubeconfig
from kube.cluster.charts.releases import FINGERPRINT, Revision, build_ownership, is_owned_by, list_revisions
from kube.cluster.manifest_changes import identify
from kube.sdk.chart_hooks import HOOK_TIMEOUT_SECONDS, apply_with_hooks, is_process
from kube.sdk.client import Client
from kube.sdk.exports import get_map
from kube.sdk.lenient_apply import LenientApplyClient
from kube.sdk.manifest_reader import arrange_hooks, read_upgraded_chart
from kube.sdk.rendering import is_helm_3
from kube.sdk.sources import KINDS_APPLIED_FIRST, ManifestItem, read_objects

_POLL_SECONDS: Final = 0.25


class ChartInstallation:
    """The methods raise RenderError or ApiError.

    ``shared`` has the IDs of the chart's objects that the other manifests may have created. The release gets the
    ``labels``. Unless the cluster ``runs_pods``, Helm would wait in vain for the hooks, so those are applied here.
    """

    def __init__(
        self,
        client: Client,
        item: ManifestItem,
        connect: Connect,
        shared: Collection[str],
        labels: Mapping[str, str],
        *,
        runs_pods: bool,
    ) -> None:
        assert item.chart is not None
        self._client = client
        self._chart = item.chart
        self._fingerprint = item.digest
        self._connect = connect
        self._shared = shared
        self._labels = labels
        self._runs_pods = runs_pods
        self._overwrite = partial(LenientApplyClient(client).apply, force=True)

    async def install_on_other_cluster(self, issue_certificates: Callable[[], Awaitable[None]]) -> None:
        """Never touches a release or an object that is there already. Helm then fails."""
        jobs = (each for each in self._chart.objects if each.hooks and each.type[1] == "Job")
        namespaces = {get_map(each.tree, "metadata").get("namespace") or "default" for each in jobs}
        older = await remote_hooks.list_hook_jobs(self._client, namespaces)

        async def stand_in_for_controllers() -> None:
            while True:
                await asyncio.sleep(_POLL_SECONDS)
                with suppress(ApiError, OSError):
                    await issue_certificates()
                    for uid, job in (await remote_hooks.list_hook_jobs(self._client, namespaces)).items():
                        if uid not in older:
                            await remote_hooks.end_simulated_pods(self._client, job)

        async with write_kubeconfig(self._connect) as config, TaskOwner("chart") as tasks:
            tasks.start(stand_in_for_controllers(), name="hooks")
            await self._run(config, None, takes_all=False)

    async def install(self, *, is_unchanged: bool, is_store_shared: bool) -> None:
        """``is_unchanged`` says that an earlier release of this project has applied these very files."""
        if is_store_shared:
            await self._wait_for_other_control_plane()
        revisions = await self._drop_unfinished_revisions()
        if self._is_deployed(revisions):
            return
        async with write_kubeconfig(self._connect) as config:
            if not revisions and await self._has_earlier_objects(is_unchanged=is_unchanged):
                await self._adopt(config, is_unchanged=is_unchanged)
                revisions = await list_revisions(self._client, self._chart.release)
                if self._is_deployed(revisions):
                    return
            try:
                await self._run(config, revisions[-1] if revisions else None, takes_all=True)
            except HelmError:
                if not is_store_shared or not self._is_deployed(await self._wait_for_other_control_plane()):
                    raise

    def _is_deployed(self, revisions: Sequence[Revision]) -> bool:
        return any(
            (each.status, each.fingerprint) == ("deployed", self._fingerprint) for each in revisions[-1:]
        )

    async def _wait_for_other_control_plane(self) -> list[Revision]:
        for _ in range(int(HOOK_TIMEOUT_SECONDS / _POLL_SECONDS)):
            revisions = await list_revisions(self._client, self._chart.release)
            if not revisions or not revisions[-1].is_pending:
                break
            await asyncio.sleep(_POLL_SECONDS)
        return revisions

    async def _drop_unfinished_revisions(self) -> list[Revision]:
        """Returns the others. Helm refuses to go on after it was killed, and never repeats a failed install hook."""
        revisions = await list_revisions(self._client, self._chart.release)
        has_been_deployed = any(each.status in ("deployed", "superseded") for each in revisions)
        for each in revisions:
            if not has_been_deployed or revisions[-1].status == "uninstalled":
                await self._client.delete(each.secret, missing_ok=True)
            elif each.is_pending:
                await self._client.update(each.to_failed())
        return await list_revisions(self._client, self._chart.release)

    async def _has_earlier_objects(self, *, is_unchanged: bool) -> bool:
        for item in self._chart.objects:
            is_telling = not item.hooks and item.type not in KINDS_APPLIED_FIRST
            if is_unchanged or (is_telling and identify(item.tree) not in self._shared):
                obj = await find_stored_object(self._client, item)
                if obj is not None and was_installed(obj) and not is_owned_by(obj, self._chart.release):
                    return True
        return False

    async def _adopt(self, config: Path, *, is_unchanged: bool) -> None:
        """What only an installation renders, such as a key that ``lookup`` did not find, stays out of the release."""
        if not is_unchanged:
            await self._update_crds()
        items = [each for each in await self._render_upgrade(config) if self._belongs_to_release(each)]
        labels = {**self._labels, FINGERPRINT: self._fingerprint if is_unchanged else ""}
        await adopt_objects(self._client, self._chart, items, labels)

    async def _render_upgrade(self, config: Path) -> list[ManifestItem]:
        return await compute_in_thread(partial(read_upgraded_chart, self._chart, config))

    def _belongs_to_release(self, item: ManifestItem) -> bool:
        return not item.hooks and not self._chart.is_in_crd_directory(item.tree)

    async def _update_crds(self) -> None:
        """``helm upgrade`` ignores the directory ``crds``, and so would fail at the first object of a new kind."""
        await self._overwrite(
            [each for each in self._chart.objects if self._chart.is_in_crd_directory(each.tree)]
        )

    async def _run(self, config: Path, last: Revision | None, *, takes_all: bool) -> None:
        action, objects = "install", self._chart.objects
        if last is not None:
            await self._update_crds()
            action, objects = "upgrade", await self._render_upgrade(config)
        labels = {**self._labels, FINGERPRINT: self._fingerprint}
        flags = [f"--labels={key}={value}" for key, value in labels.items()]
        skips_hooks = not await self._can_helm_run_hooks(objects)
        if skips_hooks:
            flags.append("--no-hooks")
            # The chart's objects may need these. Afterwards, they get the values that Helm has rendered.
            await self._overwrite([each for each in objects if "pre" in each.hooks and not is_process(each)])
        has_handed_over = await self._hand_over(objects, takes_all=takes_all)
        # Like any changed manifest, the chart wins over edits. Helm 3 does that by itself.
        may_conflict = has_handed_over if last is None else last.decode().get("apply_method") == "ssa"
        if may_conflict and not await compute_in_thread(is_helm_3):
            flags.append("--force-conflicts")
        try:
            await run_helm(self._chart, config, action, *flags)
        except HookFailedError as error:
            await self._explain_failed_hooks(error, objects)
            raise
        # Helm does not pass the directory ``crds`` to its post-renderer.
        if any(self._chart.is_in_crd_directory(each.rendered) for each in self._chart.changes.values()):
            await self._update_crds()
        if skips_hooks:
            await self._apply_hooks(action)

    async def _can_helm_run_hooks(self, objects: Sequence[ManifestItem]) -> bool:
        """Helm 3 does not pass hooks to its post-renderer."""
        if not self._runs_pods and any(map(is_process, objects)):
            return False
        has_changed_hooks = any(each.is_of_hook for each in self._chart.changes.values())
        return not (has_changed_hooks and await compute_in_thread(is_helm_3))

    async def _hand_over(self, objects: Sequence[ManifestItem], *, takes_all: bool) -> bool:
        """Helm refuses to overwrite an object that lacks its metadata. Returns whether any of the objects exists."""
        has_any = False
        for item in filter(self._belongs_to_release, objects):
            if takes_all or identify(item.tree) in self._shared:
                obj = await find_stored_object(self._client, item)
                has_any |= obj is not None
                if obj is not None and not is_owned_by(obj, self._chart.release):
                    await self._client.patch(obj, {"metadata": build_ownership(self._chart.release)})
        return has_any

    async def _apply_hooks(self, action: str) -> None:
        revision = (await list_revisions(self._client, self._chart.release))[-1]
        texts = [each["manifest"].encode() for each in revision.decode().get("hooks") or ()]
        items = read_objects(
            texts, f"the hooks of {self._chart.path}", get_logger(USER).warning, may_be_empty=True
        )
        await apply_with_hooks(self._client, arrange_hooks(items, self._chart, action), self._overwrite)

    async def _explain_failed_hooks(self, error: HookFailedError, objects: Sequence[ManifestItem]) -> None:
        for each in filter(is_process, objects):
            name = f"{each.type[1].lower()}/{get_map(each.tree, 'metadata').get('name')}"
            if name.partition("/")[2] in str(error) and await find_stored_object(self._client, each):
                try:
                    condition = "Complete" if each.type[1] == "Job" else "Succeeded"
                    await self._client.wait_for(each.tree, condition=condition, timeout=_POLL_SECONDS)
                except TimeoutError as report:
                    error.add_note(
                        f"{name} is a Helm hook, which must succeed before the installation goes on."
                    )
                    error.add_note(str(report))
