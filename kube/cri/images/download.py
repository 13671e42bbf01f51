"""Downloads a layer to a file. The download resumes after a broken connection or a process restart."""

import hashlib
from asyncio import to_thread
from collections.abc import Callable
from pathlib import Path
from typing import Final

import aiohttp

from kube.base.backoff import Backoff, BackoffState
from kube.base.clock import Clock
from kube.cri.images.documents import Descriptor, ImageError, digest_mismatch_error
from kube.cri.images.registry import Repository
from kube.cri.images.requests import NetworkError

Received = Callable[[int], None]
"""A progress callback that receives the number of bytes downloaded so far."""

_WRITE_BATCH_BYTES: Final = 1024 * 1024
_MAX_ATTEMPTS_WITHOUT_PROGRESS: Final = 6
"""A download fails after this many consecutive attempts that receive no data."""
_RETRY_BACKOFF: Final = Backoff(0.05, 1.0)


async def download(
    repository: Repository, descriptor: Descriptor, path: Path, clock: Clock, received: Received
) -> None:
    """Downloads a layer, resuming if ``path`` holds a partial download. Raises ImageError or OSError, and
    keeps valid partial data for the next attempt.
    """
    file = await to_thread(_PartialLayerDownload, path, descriptor)
    resumed = file.size > 0
    try:
        pauses = BackoffState(_RETRY_BACKOFF)
        while file.size < descriptor.size:
            before = file.size
            try:
                await _stream_to_file(repository, descriptor, file, received)
                reason: Exception = ImageError("unexpected EOF")
            except (aiohttp.ClientError, TimeoutError, NetworkError) as error:
                reason = error
            if file.size > before:
                pauses.reset()
            elif pauses.attempts == _MAX_ATTEMPTS_WITHOUT_PROGRESS:
                raise ImageError(f"failed to copy: {reason}")
            if file.size < descriptor.size:
                await clock.sleep(pauses.next())
        if file.digest == descriptor.digest:
            return
        await to_thread(file.clear)
    finally:
        file.close()
    if not resumed:
        raise ImageError(
            f'failed commit on ref "layer-{descriptor.digest}": {digest_mismatch_error(file.digest, descriptor.digest)}'
        )
    # The partial download was corrupt, so start over.
    await download(repository, descriptor, path, clock, received)


async def _stream_to_file(
    repository: Repository, descriptor: Descriptor, file: _PartialLayerDownload, received: Received
) -> None:
    batch = bytearray()
    try:
        async with repository.stream_blob(descriptor, file.size) as chunks:
            async for chunk in chunks:
                batch += chunk
                if len(batch) >= _WRITE_BATCH_BYTES:
                    full, batch = batch, bytearray()
                    await to_thread(file.append, full)
                    received(file.size)
    finally:
        await to_thread(file.append, batch)
        received(file.size)


class _PartialLayerDownload:
    """A partially downloaded layer and its running digest. All methods may block on disk I/O."""

    def __init__(self, path: Path, descriptor: Descriptor) -> None:
        self._wanted = descriptor.size
        self._algorithm = descriptor.digest.partition(":")[0]
        self._hash = hashlib.new(self._algorithm)
        self._file = path.open("a+b")
        self._file.seek(0)
        while data := self._file.read(_WRITE_BATCH_BYTES):
            self._hash.update(data)
        self.size = self._file.tell()
        if self.size > self._wanted:
            self.clear()

    @property
    def digest(self) -> str:
        return f"{self._algorithm}:{self._hash.hexdigest()}"

    def append(self, data: bytes | bytearray) -> None:
        """Raises ImageError if the layer exceeds its declared size."""
        if self.size + len(data) > self._wanted:
            size = self.size + len(data)
            self.clear()
            raise ImageError(f"unexpected commit size {size}, expected {self._wanted}: failed precondition")
        self._hash.update(data)
        self._file.write(data)
        self._file.flush()
        self.size += len(data)

    def clear(self) -> None:
        self._file.truncate(0)
        self._file.seek(0)
        self._hash = hashlib.new(self._algorithm)
        self.size = 0

    def close(self) -> None:
        self._file.close()
