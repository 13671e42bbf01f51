"""Removes unused images when their disk is too full.

Follows pkg/kubelet/images/image_gc_manager.go. The kubelet runs the collection every five minutes
(``PERIOD``).
"""

from collections.abc import Callable, Collection
from typing import Final

import msgspec

from kube.base.clock import Clock
from kube.cri.interface import ImageService, ImageSpec, RuntimeServiceError

PERIOD: Final = 300.0
_UNITS: Final = ("B", "KiB", "MiB", "GiB", "TiB")


class ImageGCPolicy(msgspec.Struct, frozen=True):
    """The image garbage collection policy. Images are removed once disk usage reaches
    ``high_threshold_percent``, until it falls to ``low_threshold_percent``.

    ``min_age`` is the minimum age in seconds of an image that may be removed. If ``max_age`` is not 0, images
    unused for longer than that are always removed.
    """

    high_threshold_percent: int = 85
    low_threshold_percent: int = 80
    min_age: float = 120.0
    max_age: float = 0.0

    def __post_init__(self) -> None:
        high, low = self.high_threshold_percent, self.low_threshold_percent
        if not 0 <= high <= 100:
            raise ValueError(f"invalid HighThresholdPercent {high}, must be in range [0-100]")
        if not 0 <= low <= 100:
            raise ValueError(f"invalid LowThresholdPercent {low}, must be in range [0-100]")
        if low > high:
            raise ValueError(f"LowThresholdPercent {low} can not be higher than HighThresholdPercent {high}")


class DiskSpace(msgspec.Struct, frozen=True):
    """The size and free space of a disk, in bytes."""

    capacity: int
    available: int


class ImageGCError(Exception):
    """Image garbage collection failed. ``reason`` is the reason for the node event: InvalidDiskCapacity or
    FreeDiskSpaceFailed.
    """

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


class _ImageUsage(msgspec.Struct):
    """Records when an image was first seen and when it was last used (0 for never).

    ``kept`` is true if a container currently uses the image or the image is pinned.
    """

    first_detected: float
    last_used: float = 0.0
    size: int = 0
    kept: bool = False


class ImageGC:
    """The image garbage collector. ``disk`` returns the capacity and free space of the disk that holds a path."""

    def __init__(
        self, images: ImageService, policy: ImageGCPolicy, clock: Clock, disk: Callable[[str], DiskSpace]
    ) -> None:
        self._images = images
        self._policy = policy
        self._clock = clock
        self._disk = disk
        self._began = clock.monotonic()
        self._uses: dict[str, _ImageUsage] = {}

    async def detect_images(self, in_use: Collection[str]) -> None:
        """Records which images exist and which are in use. ``in_use`` holds image IDs or names."""
        now = self._clock.monotonic()
        found = {}
        for image in await self._images.list_images():
            use = self._uses.get(image.id) or _ImageUsage(now)
            is_used = not {image.id, *image.repo_tags, *image.repo_digests}.isdisjoint(in_use)
            use.size, use.kept = image.size, is_used or image.pinned
            if use.kept:
                use.last_used = now
            found[image.id] = use
        self._uses = found

    async def collect_unused_images(self, in_use: Collection[str]) -> None:
        """Removes unused images according to the policy. Raises ImageGCError, or RuntimeServiceError if
        images can't be listed or removed.
        """
        await self.detect_images(in_use)
        now, max_age = self._clock.monotonic(), self._policy.max_age
        if max_age and now - self._began > max_age:
            await self._remove_images(
                [each for each in self._list_unused_images() if now - self._uses[each].last_used > max_age]
            )
        usage = (await self._images.image_fs_info()).image_filesystems
        space = self._disk(usage[0].mountpoint) if usage else DiskSpace(0, 0)
        if not space.capacity:
            raise ImageGCError("InvalidDiskCapacity", "invalid capacity 0 on image filesystem")
        available = min(space.available, space.capacity)
        used = 100 - available * 100 // space.capacity
        if used < self._policy.high_threshold_percent:
            return
        wanted = space.capacity * (100 - self._policy.low_threshold_percent) // 100 - available
        freed = await self.free_space(wanted, in_use)
        if freed < wanted:
            raise ImageGCError(
                "FreeDiskSpaceFailed",
                f"Insufficient free disk space on the node's image filesystem ({used}% of {_format_size(space.capacity)} "
                f"used). Failed to free sufficient space by deleting unused images (freed {freed} bytes). "
                "Investigate disk usage, as it could be used by active images, logs, volumes, or other data.",
            )

    async def free_space(self, wanted: float, in_use: Collection[str]) -> int:
        """Removes unused images, least recently used first, until ``wanted`` bytes are freed. Returns the
        bytes freed.

        Node-pressure eviction passes ``math.inf`` to remove all unused images.
        """
        await self.detect_images(in_use)
        now, min_age = self._clock.monotonic(), self._policy.min_age
        old = [
            each for each in self._list_unused_images() if now - self._uses[each].first_detected >= min_age
        ]
        return await self._remove_images(old, wanted)

    def _list_unused_images(self) -> list[str]:
        unused = [each for each, use in self._uses.items() if not use.kept]
        return sorted(unused, key=lambda each: (self._uses[each].last_used, self._uses[each].first_detected))

    async def _remove_images(self, images: list[str], wanted: float = float("inf")) -> int:
        """Removes images until ``wanted`` bytes are freed. Continues after a failure and raises all errors at
        the end.
        """
        freed, errors = 0, []
        for each in images:
            if freed >= wanted:
                break
            try:
                await self._images.remove_image(ImageSpec(each))
            except RuntimeServiceError as error:
                errors.append(str(error))
            else:
                freed += self._uses.pop(each).size
        if errors:
            raise RuntimeServiceError(
                f"wanted to free {wanted} bytes, but freed {freed} bytes space with errors in image deletion: "
                f"{', '.join(errors)}"
            )
        return freed


def _format_size(size: float) -> str:
    """Formats a byte count, for example as ``9.8 GiB``."""
    for unit in _UNITS[:-1]:
        if size < 1024:
            return f"{size:.0f} B" if unit == "B" else f"{size:.1f} {unit}"
        size /= 1024
    return f"{size:.1f} {_UNITS[-1]}"
