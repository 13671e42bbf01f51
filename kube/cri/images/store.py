"""The image store of a node. Several nodes on one machine may share its directory."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

import msgspec

from kube.api.helpers.images import ImageName, parse_image_name
from kube.base.clock import Clock, SystemClock
from kube.base.unpatched import asyncio
from kube.cri.images.archive import open_archive, qualify_image_name
from kube.cri.images.documents import (
    Descriptor,
    ImageError,
    ImageIndex,
    ImageNotFoundError,
    parse_image_configuration,
    parse_manifest_or_index,
    select_platform_manifest,
    verify_layer_count,
)
from kube.cri.images.download import Received, download
from kube.cri.images.folder import ImageDirectory, ImageRecord
from kube.cri.images.image_root import ImageRoot
from kube.cri.images.installation import (
    DigestLocks,
    ImageContents,
    ImageInstaller,
    Watcher,
    enter_context_in_thread,
)
from kube.cri.images.layers import delete_directories
from kube.cri.images.registry import Repository, open_repository
from kube.cri.interface import AuthConfig, Image, ImageSpec, RuntimeNotFoundError, RuntimeServiceError
from kube.cri.registries import RegistrySettings
from kube.cri.stats import FilesystemUsage, ImageFsInfo


class ImageStore:
    """Implements ImageService and ImageRootfsProvider. Several processes may share the directory."""

    def __init__(
        self, folder: Path, registries: RegistrySettings | None = None, clock: Clock | None = None
    ) -> None:
        self._folder = ImageDirectory(folder)
        self._registries = registries or RegistrySettings()
        self._clock = clock or SystemClock()
        self._digest_locks = DigestLocks()

    async def image_status(self, spec: ImageSpec) -> Image | None:
        record = self.find(spec.image)
        return None if record is None else _to_cri_image(record)

    async def pull_image(self, spec: ImageSpec, auth: AuthConfig | None = None) -> Image:
        return _to_cri_image(await self.pull(spec.image, auth))

    async def list_images(self) -> tuple[Image, ...]:
        """Lists the images. Several nodes may share the image directory, so an image is reported as pinned if
        any of them uses it.
        """
        records = self._load_records().values()
        held = await asyncio.to_thread(self._folder.list_layers_in_use)
        return tuple(_to_cri_image(record, is_pinned=record.layers in held) for record in records)

    async def remove_image(self, spec: ImageSpec) -> None:
        record = self.find(spec.image)
        if record is not None:
            with _convert_errors_to_cri_errors(f'failed to remove image "{spec.image}"'):
                await delete_directories(await asyncio.to_thread(self._folder.remove, record.id))

    async def image_fs_info(self) -> ImageFsInfo:
        size, inodes = await asyncio.to_thread(self._folder.disk_usage)
        usage = FilesystemUsage(self._clock.now(), str(self._folder.root), size, inodes)
        return ImageFsInfo(image_filesystems=(usage,))

    async def acquire_rootfs(self, image_id: str, holder: str = "") -> ImageRoot:
        record = self.find(image_id)
        if record is not None and holder:
            with _convert_errors_to_cri_errors(f'failed to hold image "{image_id}"'):
                record = await asyncio.to_thread(self._folder.pin_image_layers, record.id, holder)
        if record is None:
            raise RuntimeNotFoundError(f'image "{image_id}": not found')
        return ImageRoot(
            record.config,
            # overlayfs rejects duplicate directories. Keep only the topmost copy of a layer, which hides the
            # lower copies anyway.
            tuple(map(self._folder.layer_path, dict.fromkeys(reversed(record.layers)))),
            name=(*record.repo_tags, *record.repo_digests, record.id)[0],
            digest=(*record.repo_digests, record.id)[0],
        )

    async def release_container_rootfs(self, holder: str) -> None:
        with _convert_errors_to_cri_errors(f'failed to release the image of "{holder}"'):
            await delete_directories(await asyncio.to_thread(self._folder.release_layers, holder))

    def find(self, name: str) -> ImageRecord | None:
        """Finds an image by name, ID or unique ID prefix."""
        records = self._load_records()
        if name in records:
            return records[name]
        parsed = parse_image_name(name)
        if parsed is not None:
            full = _full_reference(parsed)
            for record in records.values():
                if full in record.repo_tags or full in record.repo_digests:
                    return record
        prefix = name if name.startswith("sha256:") else f"sha256:{name}"
        found = [record for record in records.values() if record.id.startswith(prefix)]
        return found[0] if len(found) == 1 else None

    def _load_records(self) -> dict[str, ImageRecord]:
        with _convert_errors_to_cri_errors("failed to read the list of images"):
            return self._folder.load_records()

    async def pull(
        self, name: str, auth: AuthConfig | None = None, watcher: Watcher | None = None
    ) -> ImageRecord:
        """Pulls an image, skipping content that is already stored. Raises RuntimeServiceError with
        containerd's message.
        """
        parsed = parse_image_name(name)
        if parsed is None:
            raise RuntimeServiceError(f'failed to parse image reference "{name}": invalid reference format')
        full = _full_reference(parsed)
        with _convert_errors_to_cri_errors(f'failed to pull and unpack image "{full}"'):
            async with open_repository(parsed.repository, self._registries, self._clock, auth) as repository:
                try:
                    top = await repository.resolve(parsed.digest or parsed.tag)
                except ImageError as error:
                    reason = f"{full}: {error}" if isinstance(error, ImageNotFoundError) else error
                    raise ImageError(f'failed to resolve reference "{full}": {reason}') from None
                async with self._digest_locks.lock(top.digest):
                    return await self._pull_resolved_image(repository, top, parsed, watcher)

    async def _pull_resolved_image(
        self, repository: Repository, top: Descriptor, name: ImageName, watcher: Watcher | None
    ) -> ImageRecord:
        tags = () if name.digest else (_full_reference(name),)
        digests = (f"{name.repository}@{top.digest}",)
        for record in self._folder.load_records().values():
            if any(each.endswith(f"@{top.digest}") for each in record.repo_digests):
                named = msgspec.structs.replace(record, repo_tags=tags, repo_digests=digests)
                return await asyncio.to_thread(self._folder.add, named)
        chosen, content = top, await repository.fetch_manifest(top)
        manifest = parse_manifest_or_index(content)
        if isinstance(manifest, ImageIndex):
            chosen = select_platform_manifest(manifest)
            manifest = parse_manifest_or_index(await repository.fetch_manifest(chosen))
        if isinstance(manifest, ImageIndex):
            raise ImageError("nested image indexes are not supported")
        layers = manifest.layers
        configuration = parse_image_configuration(await repository.fetch_small_blob(manifest.config))
        verify_layer_count(configuration, len(layers))
        contents = ImageContents(
            manifest.config.digest,
            configuration,
            tuple((each.digest, each.size) for each in layers),
            chosen.size + manifest.config.size + sum(each.size for each in layers),
        )

        async def download_layer(number: int, path: Path, received: Received) -> None:
            await download(repository, layers[number], path, self._clock, received)

        installation = ImageInstaller(self._folder, self._digest_locks, contents, download_layer, watcher)
        return await installation.run(tags, digests)

    async def import_archive(
        self, path: Path | IO[bytes], name: str = "", watcher: Watcher | None = None
    ) -> tuple[ImageRecord, ...]:
        """Adds the images of an archive that ``docker save`` or an OCI tool has written.

        If the archive is passed as an open file, it must be seekable. ``name`` is allowed only if the archive
        has exactly one image. Raises RuntimeServiceError.
        """
        with _convert_errors_to_cri_errors(
            f"failed to import {path if isinstance(path, str | Path) else 'the archive'}"
        ):
            async with enter_context_in_thread(open_archive(path)) as archive:
                images = await asyncio.to_thread(archive.list_images)
                if name and len(images) != 1:
                    raise ImageError(
                        f"the archive has {len(images)} images, so a single name can't be applied"
                    )
                records = []
                for image in images:
                    tags = tuple(qualify_image_name(each, name) for each in image.names or ("",))
                    digests = [f"{each.rpartition(':')[0]}@{image.digest}" for each in tags if image.digest]
                    verify_layer_count(image.configuration, len(image.layers))
                    layers = tuple((each, 0) for each in image.configuration.diff_ids)
                    contents = ImageContents(image.id, image.configuration, layers, image.size)
                    turn = asyncio.Lock()  # layers share one open file, so extract one at a time

                    async def extract_layer(
                        number: int, target: Path, _: Received, image: Any = image, turn: Any = turn
                    ) -> None:
                        async with turn:
                            await asyncio.to_thread(archive.extract, image.layers[number], target)

                    installation = ImageInstaller(
                        self._folder, self._digest_locks, contents, extract_layer, watcher
                    )
                    records.append(await installation.run(tags, tuple(digests)))
                return tuple(records)


@contextmanager
def _convert_errors_to_cri_errors(what: str) -> Iterator[None]:
    """Converts image and disk errors to RuntimeServiceError, prefixed with ``what``."""
    try:
        yield
    except (ImageError, ValueError) as error:  # ValueError: a registry has sent a malformed address
        raise RuntimeServiceError(f"{what}: {error}") from error
    except OSError as error:
        reason = (error.strerror or str(error)).lower()
        raise RuntimeServiceError(
            f"{what}: {error.filename}: {reason}" if error.filename else f"{what}: {reason}"
        ) from error


def _full_reference(name: ImageName) -> str:
    return f"{name.repository}@{name.digest}" if name.digest else f"{name.repository}:{name.tag}"


def _to_cri_image(record: ImageRecord, *, is_pinned: bool = False) -> Image:
    user = record.config.user_name
    return Image(
        record.id,
        record.repo_tags,
        record.repo_digests,
        record.size,
        uid=user if isinstance(user, int) else None,
        username=user if isinstance(user, str) else "",
        pinned=is_pinned,
    )
