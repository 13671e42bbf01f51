"""The JSON documents that describe an image: index, manifest and configuration. Does no I/O.

Follows the OCI image specification and Docker's manifest version 2 schema 2. Platform matching follows
github.com/containerd/platforms.
"""

import hashlib
import platform
import re
from typing import Any, Final

import msgspec

from kube.apimachinery.json.text import JsonLimitError, require_limited_depth
from kube.cri.images.image_root import ImageConfig, parse_image_config

OCI_INDEX: Final = "application/vnd.oci.image.index.v1+json"
OCI_MANIFEST: Final = "application/vnd.oci.image.manifest.v1+json"
DOCKER_LIST: Final = "application/vnd.docker.distribution.manifest.list.v2+json"
DOCKER_MANIFEST: Final = "application/vnd.docker.distribution.manifest.v2+json"
MANIFEST_TYPES: Final = (DOCKER_MANIFEST, DOCKER_LIST, OCI_MANIFEST, OCI_INDEX)
DOCUMENT_MAX: Final = 4 * 1024 * 1024
"""The maximum size in bytes of an image's JSON document, such as a manifest, which is read into memory."""

_DIGEST: Final = re.compile("sha256:[a-f0-9]{64}|sha512:[a-f0-9]{128}")
_ARCHITECTURES: Final = frozendict(
    {
        "x86_64": "amd64",
        "x86-64": "amd64",
        "aarch64": "arm64",
        "armv7l": "arm",
        "armv6l": "arm",
        "i386": "386",
        "i686": "386",
        "loongarch64": "loong64",
    }
)
_COMPATIBLE_PLATFORMS: Final = frozendict(
    {
        "amd64": (("amd64", ""), ("386", "")),
        "arm64": (("arm64", ""), ("arm", "v8"), ("arm", "v7"), ("arm", "v6"), ("arm", "v5")),
        "arm": (("arm", "v7"), ("arm", "v6"), ("arm", "v5")),
    }
)
"""Maps each host architecture to the (architecture, variant) pairs that it can run, in order of preference."""
_VARIANTS: Final = frozendict(
    {("arm64", "v8"): "", ("arm64", "8"): "", ("amd64", "v1"): "", ("arm", ""): "v7"}
)


class ImageError(Exception):
    """An image can't be used. The message matches containerd's where an equivalent exists."""


class ImageNotFoundError(ImageError):
    """The registry has responded with 404."""


class Platform(msgspec.Struct, frozen=True):
    architecture: str = ""
    os: str = ""
    variant: str = ""


class Descriptor(msgspec.Struct, frozen=True, rename="camel"):
    """An OCI content descriptor, which identifies a document or layer by its digest."""

    digest: str
    size: int
    media_type: str = ""
    platform: Platform | None = None
    annotations: dict[str, str] | None = None

    def __post_init__(self) -> None:
        if not _DIGEST.fullmatch(self.digest):
            raise ValueError(f"invalid digest {self.digest!r}")
        if self.size < 0:
            raise ValueError(f"invalid size {self.size}")


class Manifest(msgspec.Struct, frozen=True):
    """The configuration and the layers of an image for one platform, the lowest layer first."""

    config: Descriptor
    layers: tuple[Descriptor, ...]


class ImageIndex(msgspec.Struct, frozen=True):
    """The manifests of an image for several platforms."""

    manifests: tuple[Descriptor, ...]


class ImageConfigDocument(msgspec.Struct, frozen=True):
    """An image configuration. ``diff_ids`` are the digests of the uncompressed layers, bottom layer first."""

    config: ImageConfig
    diff_ids: tuple[str, ...]


def verify_content(descriptor: Descriptor, content: bytes) -> bytes:
    """Returns the content if its size and digest match the descriptor. Raises ImageError otherwise."""
    if len(content) != descriptor.size:
        raise ImageError(
            f"unexpected commit size {len(content)}, expected {descriptor.size}: failed precondition"
        )
    found = compute_digest(content, descriptor.digest.partition(":")[0])
    if found != descriptor.digest:
        raise digest_mismatch_error(found, descriptor.digest)
    return content


def digest_mismatch_error(found: str, expected: str) -> ImageError:
    return ImageError(f"unexpected commit digest {found}, expected {expected}: failed precondition")


def compute_digest(content: bytes, algorithm: str = "sha256") -> str:
    return f"{algorithm}:{hashlib.new(algorithm, content).hexdigest()}"


def parse_manifest_or_index(content: bytes) -> Manifest | ImageIndex:
    """Parses a manifest or an index. The type is detected from the fields, because old documents have no
    media type. Raises ImageError.
    """
    document = _decode_json(content)
    if document.get("schemaVersion") == 1:
        raise ImageError(
            'media type "application/vnd.docker.distribution.manifest.v1+prettyjws" is no longer supported since '
            f'containerd v2.0, please rebuild the image as "{DOCKER_MANIFEST}" or "{OCI_MANIFEST}": not implemented'
        )
    try:
        if "manifests" in document:
            return msgspec.convert(document, ImageIndex)
        return msgspec.convert(document, Manifest)
    except (msgspec.ValidationError, ValueError) as error:
        raise ImageError(f"invalid manifest: {error}") from None


def parse_image_configuration(content: bytes) -> ImageConfigDocument:
    """Raises ImageError if the configuration is invalid."""
    document = _decode_json(content)
    try:
        config = parse_image_config(document.get("config") or {})
        diff_ids = msgspec.convert((document.get("rootfs") or {}).get("diff_ids") or (), tuple[str, ...])
    except (msgspec.ValidationError, AttributeError) as error:
        raise ImageError(f"invalid image configuration: {error}") from None
    for each in diff_ids:
        if not _DIGEST.fullmatch(each):
            raise ImageError(f"invalid image configuration: invalid digest {each!r}")
    return ImageConfigDocument(config, diff_ids)


def verify_layer_count(configuration: ImageConfigDocument, layers: int) -> None:
    """Raises ImageError unless the image configuration lists exactly ``layers`` layers."""
    if len(configuration.diff_ids) != layers:
        raise ImageError(
            f"mismatched image rootfs and manifest layers: {len(configuration.diff_ids)} and {layers}"
        )


def _decode_json(content: bytes) -> dict[str, Any]:
    try:
        return msgspec.json.decode(require_limited_depth(content), type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError, JsonLimitError) as error:
        raise ImageError(f"invalid JSON: {error}") from None


def select_platform_manifest(index: ImageIndex, machine: str = "") -> Descriptor:
    """Returns the manifest that best matches an architecture, by default the host's. Raises ImageError."""
    machine = machine or platform.machine().lower()
    architecture = _ARCHITECTURES.get(machine, machine)
    runs = _COMPATIBLE_PLATFORMS.get(architecture, ((architecture, ""),))
    fitting = [
        (rank, each)
        for each in index.manifests
        if (rank := _rank_platform_match(each.platform, runs)) is not None
    ]
    if not fitting:
        raise ImageError("no match for platform in manifest: not found")
    return min(fitting, key=lambda pair: pair[0])[1]


def _rank_platform_match(found: Platform | None, runs: tuple[tuple[str, str], ...]) -> int | None:
    """Returns the index of an image's platform in ``runs`` (the host's supported platforms, best first), or
    None if it is unsupported. An image without a platform ranks last.
    """
    if found is None:
        return len(runs)
    architecture = _ARCHITECTURES.get(found.architecture, found.architecture)
    variant = _VARIANTS.get((architecture, found.variant), found.variant)
    if found.os != "linux" or (architecture, variant) not in runs:
        return None
    return runs.index((architecture, variant))
