"""``kube up --watch``: applies saved manifests and rules, and restarts the pods whose program has changed."""

import asyncio
from collections.abc import Collection, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Final

import click
import watchfiles
from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.pods import is_phase_terminal
from kube.api.types.core_v1 import Container, Pod
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.concurrency.tasks import TaskOwner
from kube.cli.errors import CommandError, warn
from kube.cli.flags.programs import load_image_rules
from kube.cli.up.sources import read_manifests
from kube.cluster.cluster import Cluster
from kube.cluster.manifest_changes import describe_rejection
from kube.cluster.program_sources import ProgramSources, find_sources, list_roots
from kube.cri.programs.rules import find_image_rule
from kube.sdk.manifest_reader import is_url
from kube.sdk.rendering import RenderError
from kube.sdk.sources import MANIFEST_SUFFIXES

_QUIET_MILLISECONDS: Final = 100
"""An editor saves in several steps, and a formatter may follow."""
_SUFFIXES: Final = (*MANIFEST_SUFFIXES, ".tpl", ".env", ".properties")
"""The files that matter in a directory of manifests, a chart or a kustomization."""
_REPLACING_OWNERS: Final = ("ReplicaSet", "StatefulSet", "DaemonSet", "ReplicationController")


class WatchedFlags(Struct, frozen=True, kw_only=True):
    """The flags of ``kube up`` that name files."""

    files: Sequence[str]
    recursive: bool
    programs: tuple[str, ...]
    programs_file: Path | None

    @property
    def manifests(self) -> list[Path]:
        return [Path(each).expanduser().resolve() for each in self.files if not is_url(each)]


class SourceWatcher:
    def __init__(self, cluster: Cluster, flags: WatchedFlags) -> None:
        self._cluster = cluster
        self._flags = flags
        self._rules_file = None if flags.programs_file is None else flags.programs_file.resolve()
        self._loaded_rules = load_image_rules(flags.programs, flags.programs_file)
        self._has_pending_rules = False
        """Rules that have failed are tried again at any save, which may bring a missing module."""
        data_dir = cluster.config.data_dir
        self._ignored = () if data_dir is None else (Path(data_dir).resolve(),)
        self._changed: set[Path] = set()
        self._has_changes = asyncio.Event()
        self._tasks = TaskOwner("watch")
        self._watched: set[tuple[Path, bool]] = set()

    async def run(self) -> None:
        """Runs until it is cancelled. A mistake in a file is reported, and the next save tries again."""
        async with self._tasks:
            while True:
                self._watch_new_paths()
                await self._has_changes.wait()
                self._has_changes.clear()
                changed, self._changed = self._changed, set()
                for step in (self._reload_rules, self._apply_manifests, self._restart_changed_programs):
                    try:
                        await step(changed)
                    except ApiError as error:
                        warn([describe_rejection(error)])
                    except (CommandError, ConfigurationError, RenderError, OSError) as error:
                        warn([str(error)])

    def _watch_new_paths(self) -> None:
        paths = [*self._flags.manifests, *filter(None, [self._rules_file])]
        for rule in self._cluster.config.image_rules:
            if rule.is_process:
                paths += [*list_roots(rule), *find_sources(rule).files]
        trees = {each for each in paths if each.is_dir()}
        # An editor may replace a file, so its directory is watched.
        wanted = {(each, True) if each in trees else (each.parent, False) for each in paths}
        for folder, is_recursive in wanted - self._watched:
            if not any(
                folder.is_relative_to(each) for each in trees if (each, True) != (folder, is_recursive)
            ):
                self._watched.add((folder, is_recursive))
                self._tasks.start(self._collect_changes(folder, is_recursive=is_recursive), name=folder.name)

    async def _collect_changes(self, folder: Path, *, is_recursive: bool) -> None:
        try:
            async for changes in watchfiles.awatch(
                folder,
                watch_filter=watchfiles.DefaultFilter(ignore_paths=self._ignored),
                step=_QUIET_MILLISECONDS,
                recursive=is_recursive,
                ignore_permission_denied=True,
            ):
                self._changed.update(Path(name) for _, name in changes)
                self._has_changes.set()
        except (OSError, RuntimeError) as error:
            warn([f"changes in {folder} are not noticed: {error}. Give the rules a smaller directory"])

    async def _reload_rules(self, changed: Collection[Path]) -> None:
        self._has_pending_rules |= self._rules_file in changed
        if not self._has_pending_rules:
            return
        cluster, before = self._cluster, self._cluster.config.image_rules
        loaded = await asyncio.to_thread(load_image_rules, self._flags.programs, self._flags.programs_file)
        new = {each.image: each for each in reversed(loaded)}  # the first rule for an image wins
        removed = {each.image for each in self._loaded_rules} - new.keys()
        for rule in new.values():
            if rule not in before:
                await cluster.set_program(rule.image, rule)
        for image in removed.intersection(each.image for each in before):
            await cluster.remove_program(image)
            click.echo(f"Removed the rule for {image}. Its running containers keep their program")
        self._has_pending_rules = False
        self._loaded_rules, after = loaded, cluster.config.image_rules
        for pod in await self._list_restartable_pods():
            images = [each.image for each in _list_containers(pod)]
            if any(
                find_image_rule(after, each) not in (None, find_image_rule(before, each)) for each in images
            ):
                await self._restart_pod(pod)

    async def _apply_manifests(self, changed: Collection[Path]) -> None:
        flags, sources = self._flags, self._flags.manifests
        if not any(
            path in sources or (path.suffix in _SUFFIXES and any(map(path.is_relative_to, sources)))
            for path in changed
        ):
            return
        items = await asyncio.to_thread(partial(read_manifests, flags.files, recursive=flags.recursive))
        for name in await self._cluster._apply_changed_manifests(items):  # noqa: SLF001  # only for this command
            click.echo(f"Applied {name}")

    async def _restart_changed_programs(self, changed: Collection[Path]) -> None:
        pods, rules = await self._list_restartable_pods(), self._cluster.config.image_rules

        @cache
        def find(image: str, arguments: tuple[str, ...]) -> ProgramSources | None:
            rule = find_image_rule(rules, image)
            return find_sources(rule, arguments) if rule is not None and rule.is_process else None

        def select_pods() -> list[Pod]:
            sources = [
                list(
                    filter(
                        None,
                        (find(each.image, (*each.command, *each.args)) for each in _list_containers(pod)),
                    )
                )
                for pod in pods
            ]
            claimed = {path for rule in rules if rule.is_process for path in find_sources(rule).files}
            claimed.update(path for found in sources for each in found for path in each.files)
            pairs = zip(pods, sources, strict=True)
            return [pod for pod, found in pairs if any(each.is_affected(changed, claimed) for each in found)]

        for pod in await asyncio.to_thread(select_pods):
            await self._restart_pod(pod)

    async def _list_restartable_pods(self) -> list[Pod]:
        """The pod of a Job finishes with the program that it has, because its deletion would count as a failure."""
        return [
            pod
            for pod in await self._cluster.reader.list(Pod)
            if not (pod.metadata.deletion_timestamp or is_phase_terminal(pod.status.phase))
            and all(each.kind in _REPLACING_OWNERS for each in pod.metadata.owner_references)
        ]

    async def _restart_pod(self, pod: Pod) -> None:
        metadata = pod.metadata
        click.echo(f"Restarting pod/{metadata.name} -n {metadata.namespace}".removesuffix(" -n default"))
        await self._cluster.client.delete(pod, missing_ok=True)
        if not metadata.owner_references:
            self._tasks.start(self._create_again(pod), name=metadata.name)

    async def _create_again(self, pod: Pod) -> None:
        client, old = self._cluster.client, pod.metadata
        metadata = ObjectMeta(
            name=old.name, namespace=old.namespace, labels=old.labels, annotations=old.annotations
        )
        try:
            await client.wait_for_deletion(pod, timeout=(pod.spec.termination_grace_period_seconds or 0) + 60)
            await client.create(Pod(metadata=metadata, spec=replace(pod.spec, ephemeral_containers=())))
        except (ApiError, TimeoutError) as error:
            warn([f"pod/{old.name} could not be created again: {error}"])


def _list_containers(pod: Pod) -> tuple[Container, ...]:
    return *pod.spec.init_containers, *pod.spec.containers
