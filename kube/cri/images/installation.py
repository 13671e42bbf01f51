"""Adds an image to the store, fetching and unpacking its missing layers concurrently."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from functools import partial
from pathlib import Path
from typing import Final
from weakref import WeakValueDictionary

import msgspec

from kube.base.concurrency.tasks import TaskOwner
from kube.base.unpatched import asyncio
from kube.cri.images.documents import ImageConfigDocument, ImageError
from kube.cri.images.download import Received
from kube.cri.images.folder import ImageDirectory, ImageRecord, layer_name_from_diff_id
from kube.cri.images.layers import build_directory_attribute_layer, delete_directories, unpack_layer

MAX_CONCURRENT_LAYERS: Final = 3
"""The maximum number of an image's layers that are fetched and unpacked concurrently, as in containerd."""


class LayerProgress(msgspec.Struct, frozen=True):
    """The state of one layer. ``size`` and ``received`` count its compressed bytes.

    ``state`` is ``exists``, ``downloading``, ``unpacking`` or ``done``.
    """

    layer: str
    state: str
    size: int
    received: int = 0


Watcher = Callable[[LayerProgress], None]
Fetch = Callable[[int, Path, Received], Awaitable[None]]
"""A function that fetches the image layer with the given index and writes it, still compressed, to the given file."""


class ImageContents(msgspec.Struct, frozen=True):
    """An image to install. ``layers`` holds the digest and size of each layer as it is downloaded."""

    id: str
    configuration: ImageConfigDocument
    layers: tuple[tuple[str, int], ...]
    size: int


class DigestLocks:
    """A lock per digest, so that concurrent pulls of the same content download it only once."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    @asynccontextmanager
    async def lock(self, digest: str) -> AsyncIterator[None]:
        lock = self._locks.get(digest)
        if lock is None:
            lock = self._locks[digest] = asyncio.Lock()
        async with lock:
            yield


class ImageInstaller:
    """Installs one image in the store. All methods may raise ImageError or OSError."""

    def __init__(
        self,
        folder: ImageDirectory,
        turns: DigestLocks,
        contents: ImageContents,
        fetch: Fetch,
        watcher: Watcher | None,
    ) -> None:
        self._folder = folder
        self._turns = turns
        self._contents = contents
        self._fetch = fetch
        self._watcher = watcher
        self._semaphore = asyncio.Semaphore(MAX_CONCURRENT_LAYERS)

    async def run(self, tags: tuple[str, ...], digests: tuple[str, ...]) -> ImageRecord:
        """Installs all layers, then registers the image under the given tags and digests."""
        contents = self._contents
        layers = tuple(map(layer_name_from_diff_id, contents.configuration.diff_ids))
        top = f"top-{layer_name_from_diff_id(contents.id)}"
        await delete_directories(await asyncio.to_thread(self._folder.find_abandoned_work_directories))
        async with enter_context_in_thread(
            self._folder.open_temp_work_directory((*layers, top))
        ) as workspace:
            try:
                async with TaskOwner("image", on_error=lambda _task, _error: None) as owner:
                    tasks = [
                        owner.start(self._install_layer(number, workspace), name=f"layer {number}")
                        for number in range(len(layers))
                    ]
                    for task in tasks:
                        await task
                if await self._add_layer_fixing_dir_permissions(layers, workspace / top):
                    layers = (*layers, top)
                record = ImageRecord(
                    contents.id, contents.configuration.config, layers, contents.size, tags, digests
                )
                return await asyncio.to_thread(self._folder.add, record)
            finally:
                await delete_directories([workspace])

    async def _add_layer_fixing_dir_permissions(self, layers: tuple[str, ...], top: Path) -> bool:
        """Adds a top layer that restores the owners and modes of directories. Returns False if the image
        needs no such layer.
        """
        if self._folder.has_layer(top.name):
            return True
        # The fix is needed only if a layer has, say, ``a/file`` but no entry for ``a`` (see inherit.py).
        if not any(map(self._folder.layer_omits_parent_dir_entries, layers[1:])):
            return False
        found = [self._folder.layer_path(layer).parent for layer in reversed(layers)]
        if not await build_directory_attribute_layer(found, top):
            return False
        await asyncio.to_thread(self._folder.move_unpacked_layer_into_store, top.name, top)
        return True

    async def _install_layer(self, number: int, workspace: Path) -> None:
        diff_id, (digest, size) = self._contents.configuration.diff_ids[number], self._contents.layers[number]
        layer = layer_name_from_diff_id(diff_id)
        async with self._turns.lock(diff_id), self._semaphore:
            if self._folder.has_layer(layer):
                self._report_progress(digest, size, "exists", size)
                return
            self._report_progress(digest, size, "downloading", 0)
            with self._folder.reserve_download_path(digest, workspace) as path:
                with _delete_on_error(OSError, path):  # free the space, as the disk may be full
                    await self._fetch(
                        number, path, partial(self._report_progress, digest, size, "downloading")
                    )
                self._report_progress(digest, size, "unpacking", size)
                with _delete_on_error((OSError, ImageError), path):
                    await unpack_layer(path, diff_id, workspace / layer)
                await asyncio.to_thread(self._folder.move_unpacked_layer_into_store, layer, workspace / layer)
                path.unlink(missing_ok=True)
            self._report_progress(digest, size, "done", size)

    def _report_progress(self, layer: str, size: int, state: str, received: int) -> None:
        if self._watcher is not None:
            self._watcher(LayerProgress(layer, state, size, received))


@contextmanager
def _delete_on_error(errors: type[Exception] | tuple[type[Exception], ...], path: Path) -> Iterator[None]:
    """Deletes the downloaded file if the block raises one of ``errors``."""
    try:
        yield
    except errors:
        path.unlink(missing_ok=True)
        raise


@asynccontextmanager
async def enter_context_in_thread[T](manager: AbstractContextManager[T]) -> AsyncIterator[T]:
    """Enters and exits a blocking context manager in a worker thread."""
    value = await asyncio.to_thread(manager.__enter__)
    try:
        yield value
    except BaseException as error:
        await asyncio.to_thread(manager.__exit__, type(error), error, error.__traceback__)
        raise
    await asyncio.to_thread(manager.__exit__, None, None, None)
