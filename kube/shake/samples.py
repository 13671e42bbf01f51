"""The tests that ``--samples`` derives. They check nothing themselves, because all objects are compared."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec

from kube.actors.cluster.cluster import Cluster
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, NotFoundError
from kube.apimachinery.patch.merge import diff
from kube.sdk.client import Client
from kube.shake import manifests
from kube.shake.core.changes import Change, Sample, changes_of, content, samples_of
from kube.shake.core.installation import Json
from kube.shake.core.oracles import Experiment
from kube.shake.core.records import Run
from kube.shake.settings import Code, Settings, ShakeSetupError
from kube.shake.tap import CHECKPOINT

_REFUSALS: Final = (400, 403, 422)


async def prepared_samples(cluster: Cluster, settings: Settings, notes: list[str]) -> "Samples":
    """Apply what the samples need: their namespaces, and the other objects among them. Raises ShakeSetupError."""
    client = cluster.client
    namespace = (settings.deployed and settings.deployed.watched_namespace) or "default"
    crds = [_tree(each) for each in (await client.list(CustomResourceDefinition)).items]
    try:
        found, others = samples_of(manifests.trees(manifests.read(settings.samples)), crds, namespace)
        spaces = sorted({namespace, *(each.ref.namespace for each in found)} - {""})
        empty = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": each}} for each in spaces]
        await client.apply(empty, field_manager="kube-shake")
        await client.apply(others, namespace=namespace)
        await cluster.settled(settings.quiet, timeout=settings.timeout)
    except (ApiError, OSError, ValueError) as error:
        raise ShakeSetupError(f"cannot use the samples: {error}") from None
    samples = {each.ref: each for each in reversed(found)}
    if repeated := sorted({str(each.ref) for each in found if each is not samples[each.ref]}):
        notes.append(f"Only the first sample with each of these names was used: {', '.join(repeated)}.")
    return Samples([each for each in found if each is samples[each.ref]], settings.timeout)


class Samples:
    """All samples exist together, because one may need another."""

    def __init__(self, samples: Sequence[Sample], timeout: float) -> None:
        self.changes = {str(each): each for sample in samples for each in changes_of(sample)}
        self._samples = samples
        self._timeout = timeout

    async def test(self, client: Client) -> None:
        """The test for the faults. It makes the first change of each sample that the server accepts."""
        await self.create(client)
        await _settle(client)
        edits = []
        for sample in self._samples:
            for change in self.changes.values():
                if (
                    change.sample is sample
                    and not change.is_immutable
                    and await (edit := Edit(change)).make(client)
                ):
                    edits.append(edit)
                    break
        if edits:
            await _settle(client)
            for edit in edits:
                await edit.take_back(client)
            await _settle(client)
        for sample in reversed(self._samples):
            await client.delete(sample.manifest)
        for sample in self._samples:
            try:
                await client.wait_for_deletion(sample.manifest, timeout=self._timeout / 2)
            except TimeoutError as error:
                raise ShakeSetupError(f"the sample {sample.ref} is not deleted: {error}") from None
        await _settle(client)
        await self.create(client)

    async def create(self, client: Client) -> None:
        for sample in self._samples:
            try:
                await client.create(sample.manifest)
            except ApiError as error:
                raise ShakeSetupError(f"the sample {sample.ref} is refused: {error}") from None

    async def change(self, edit: "Edit", client: Client, *, takes_back: bool = True) -> None:
        await self.create(client)
        await _settle(client)
        if await edit.make(client) and takes_back:
            await _settle(client)
            await edit.take_back(client)

    async def experiment(self, name: str, run: Callable[[Code], Awaitable[Run]]) -> Experiment:
        """``run`` runs a test on a cluster of its own."""
        edit, fresh = Edit(self.changes[name]), None
        changed = await run(partial(self.change, edit))
        if edit.after is not None and not changed.failure:
            fresh = await run(partial(self._create_changed, edit))
        return Experiment(
            sample=edit.change.sample.ref,
            changed=changed,
            fresh=fresh if edit.is_created else None,
            is_accepted=edit.after is not None,
            is_taken_back=edit.is_taken_back,
        )

    async def _create_changed(self, edit: "Edit", client: Client) -> None:
        for sample in self._samples:
            if sample is not edit.change.sample:
                await client.create(sample.manifest)
            else:
                head = {key: sample.manifest[key] for key in ("apiVersion", "kind", "metadata")}
                edit.is_created = await _accepted(client.create({**head, **(edit.after or {})})) is not None


class Edit:
    """One change in one run. ``after`` is the content of the changed object, with its defaults, once the server has it."""

    def __init__(self, change: Change) -> None:
        self.change = change
        self.after: Json | None = None
        self.is_taken_back = self.is_created = False
        self._before: Json = {}

    async def make(self, client: Client) -> bool:
        self._before = await self._read(client)
        self.after = await _accepted(client.patch(self.change.sample.manifest, self.change.patch))
        return self.after is not None

    async def take_back(self, client: Client) -> None:
        """The defaults that the change has brought are removed too."""
        patch = diff(await self._read(client), self._before)
        self.is_taken_back = await _accepted(client.patch(self.change.sample.manifest, patch)) is not None

    async def _read(self, client: Client) -> Json:
        manifest: Any = self.change.sample.manifest
        return content(_tree(await client.get(manifest)))


async def _accepted(write: Awaitable[Any]) -> Json | None:
    """The content of the written object, or None if validation or a webhook has refused it."""
    try:
        return content(_tree(await write))
    except ApiError as error:
        if error.code not in _REFUSALS and "denied the request" not in error.message:
            raise
    return None


async def _settle(client: Client) -> None:
    with suppress(NotFoundError):
        await client.get("namespace", CHECKPOINT)


def _tree(obj: Any) -> Json:
    tree: Json = msgspec.json.decode(serializer.encode(obj))
    return tree
