"""Reads images from an archive, as ``docker save`` or an OCI tool writes it.

All functions do blocking file I/O and may raise ImageError or OSError.
"""

import posixpath
import shutil
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any, Final

import msgspec

from kube.api.helpers.images import parse_image_name
from kube.apimachinery.json.text import require_limited_depth
from kube.cri.images.documents import (
    DOCUMENT_MAX,
    Descriptor,
    ImageConfigDocument,
    ImageError,
    ImageIndex,
    compute_digest,
    parse_image_configuration,
    parse_manifest_or_index,
    select_platform_manifest,
    verify_content,
)
from kube.cri.images.unpack import SizeLimitedTarInfo

_REF_NAME: Final = "org.opencontainers.image.ref.name"
_IMAGE_NAME_ANNOTATIONS: Final = ("io.containerd.image.name", "com.docker.official-images.full-name")
_MAX_LINKS: Final = 40
_MAX_METADATA: Final = 32 << 20
"""The maximum total bytes of tar headers and manifests to keep in memory. A small compressed archive could
otherwise exhaust memory.
"""


class ArchivedImage(msgspec.Struct, frozen=True):
    """An image in an archive. ``layers`` are file names in the archive, bottom layer first. ``digest`` is the
    manifest digest, or empty.
    """

    id: str
    configuration: ImageConfigDocument
    layers: tuple[str, ...]
    size: int
    names: tuple[str, ...]
    digest: str = ""


class Archive:
    def __init__(self, archive: tarfile.TarFile) -> None:
        self._archive = archive
        self._members: dict[str, tarfile.TarInfo] = {}
        self._metadata_bytes_left = _MAX_METADATA
        for each in archive:
            if each.issparse():  # a sparse file could fill the disk with zeros
                raise ImageError(f"{each.name} is a sparse file: pack the archive without --sparse")
            attributes = sum(100 + len(key) + len(value) for key, value in each.pax_headers.items())
            self._enforce_metadata_size_limit(
                tarfile.BLOCKSIZE + len(each.name) + len(each.linkname) + attributes
            )
            if not each.isdir():
                self._members[each.name.removeprefix("./")] = each

    def _enforce_metadata_size_limit(self, size: int) -> None:
        self._metadata_bytes_left -= size
        if self._metadata_bytes_left < 0:
            raise ImageError(f"the archive has more than {_MAX_METADATA >> 20} MiB of headers and manifests")

    def list_images(self) -> tuple[ArchivedImage, ...]:
        """Returns the archive's images. ``docker save`` writes both a Docker manifest and an OCI index. The
        Docker manifest is preferred, because only it has the image names.
        """
        if "manifest.json" in self._members:
            entries = self._read_json("manifest.json", tuple[dict[str, Any], ...])
            return tuple(self._read_docker_image(each) for each in entries)
        if "index.json" in self._members:
            index = self._read_json("index.json", ImageIndex)
            return tuple(self._read_oci_image(each) for each in index.manifests)
        raise ImageError("unrecognized image format")

    def extract(self, name: str, target: Path) -> None:
        with self._open_file(name) as source, target.open("wb") as file:
            shutil.copyfileobj(source, file, 1024 * 1024)

    def _read_docker_image(self, entry: dict[str, Any]) -> ArchivedImage:
        try:
            config, layers = str(entry["Config"]), tuple(map(str, entry["Layers"] or ()))
            names = tuple(map(str, entry.get("RepoTags") or ()))
        except (KeyError, TypeError) as error:
            raise ImageError(f"invalid manifest.json: {error}") from None
        content = self._read_file(config)
        size = len(content) + sum(self._get_tar_member(each).size for each in layers)
        return ArchivedImage(compute_digest(content), parse_image_configuration(content), layers, size, names)

    def _read_oci_image(self, descriptor: Descriptor) -> ArchivedImage:
        annotations, top = descriptor.annotations or {}, descriptor
        manifest = parse_manifest_or_index(self._read_blob(descriptor))
        if isinstance(manifest, ImageIndex):
            descriptor = select_platform_manifest(manifest)
            manifest = parse_manifest_or_index(self._read_blob(descriptor))
        if isinstance(manifest, ImageIndex):
            raise ImageError("nested image indexes are not supported")
        full = next((annotations[key] for key in _IMAGE_NAME_ANNOTATIONS if key in annotations), "")
        name = full or annotations.get(_REF_NAME, "")
        return ArchivedImage(
            id=manifest.config.digest,
            configuration=parse_image_configuration(self._read_blob(manifest.config)),
            layers=tuple(_blob_archive_path(each) for each in manifest.layers),
            size=descriptor.size + manifest.config.size + sum(each.size for each in manifest.layers),
            names=(name,) if name else (),
            digest=top.digest,
        )

    def _read_blob(self, descriptor: Descriptor) -> bytes:
        return verify_content(descriptor, self._read_file(_blob_archive_path(descriptor)))

    def _read_json(self, name: str, kind: type[Any]) -> Any:
        try:
            return msgspec.json.decode(require_limited_depth(self._read_file(name)), type=kind)
        except (msgspec.DecodeError, ValueError) as error:
            raise ImageError(f"invalid {name}: {error}") from None

    def _read_file(self, name: str) -> bytes:
        with self._open_file(name) as file:
            content = file.read(DOCUMENT_MAX + 1)
        if len(content) > DOCUMENT_MAX:
            raise ImageError(f"rejecting {name}, which has more than {DOCUMENT_MAX} bytes")
        self._enforce_metadata_size_limit(len(content))
        return content

    def _open_file(self, name: str) -> IO[bytes]:
        member = self._follow_links(self._get_tar_member(name))
        file = None if member is None else self._archive.extractfile(member)
        if file is None:
            raise ImageError(f"{name} in the archive is not a file")
        return file

    def _follow_links(self, member: tarfile.TarInfo | None) -> tarfile.TarInfo | None:
        """Returns None for a broken or circular link. Archives from old Docker versions contain links."""
        for _ in range(_MAX_LINKS + 1):
            if member is None or not (member.issym() or member.islnk()):
                return member
            directory = posixpath.dirname(member.name) if member.issym() else ""
            member = self._members.get(posixpath.normpath(posixpath.join(directory, member.linkname)))
        return None

    def _get_tar_member(self, name: str) -> tarfile.TarInfo:
        try:
            return self._members[name]
        except KeyError:
            raise ImageError(f"the archive has no file {name}") from None


def _blob_archive_path(descriptor: Descriptor) -> str:
    return "blobs/" + descriptor.digest.replace(":", "/")


@contextmanager
def open_archive(source: Path | IO[bytes]) -> Iterator[Archive]:
    path, file = (source, None) if isinstance(source, str | Path) else (None, source)
    try:
        with tarfile.open(path, fileobj=file, tarinfo=SizeLimitedTarInfo) as archive:
            yield Archive(archive)
    except (tarfile.TarError, EOFError) as error:
        reason = str(error).partition("\n")[0].rstrip(":")
        raise ImageError(f"this is not an archive of images: {reason}") from None


def qualify_image_name(name: str, given: str = "") -> str:
    """Returns the fully qualified image name. A name ``given`` by the user takes precedence over the ``name``
    in the archive. Raises ImageError.
    """
    # Some tools record only the tag, without the image name.
    if not given and ":" not in name and "/" not in name:
        raise ImageError("the archive does not name its image, so a name has to be given (--name)")
    parsed = parse_image_name(given or name)
    if parsed is None or not parsed.tag:
        raise ImageError(f'failed to parse image reference "{given or name}": invalid reference format')
    return f"{parsed.repository}:{parsed.tag}"
