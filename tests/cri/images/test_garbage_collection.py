import pytest

from kube.cri.images.garbage_collection import DiskSpace, ImageGC, ImageGCError, ImageGCPolicy
from kube.cri.interface import Image
from kube.cri.stats import FilesystemUsage, ImageFsInfo
from tests.clock import FakeClock


class Images:
    """Images of 10 bytes each, on a disk of 100 bytes with other files."""

    def __init__(self, *names, others):
        self.names = list(names)
        self.others = others

    async def list_images(self):
        return tuple(Image(each, size=10, pinned=each == "pinned") for each in self.names)

    async def remove_image(self, spec):
        self.names.remove(spec.image)

    async def image_fs_info(self):
        return ImageFsInfo((FilesystemUsage(0, "/images"),))

    def space(self, path):
        assert path == "/images"
        return DiskSpace(100, 100 - self.others - 10 * len(self.names))


async def collector(images, **policy):
    """The images were found long ago, and used in the order of their names."""
    clock = FakeClock()
    gc = ImageGC(images, ImageGCPolicy(**policy), clock, images.space)
    for name in images.names:
        await gc.detect_images([name])
        clock.advance(100)
    return gc, clock


@pytest.mark.parametrize(
    ("others", "left"),
    [(44, ["a", "b", "c", "d"]), (45, ["b", "c", "d"]), (57, ["c", "d"])],
    ids=["84 %", "85 %", "97 %"],
)
async def test_least_recently_used_images_are_removed_from_85_percent_down_to_80(others, left):
    images = Images("a", "b", "c", "d", others=others)
    gc, _ = await collector(images)
    await gc.collect_unused_images(["d"])
    assert images.names == left


async def test_images_that_are_new_used_or_pinned_stay():
    images = Images("old", "used", "pinned", others=60)
    gc, _ = await collector(images)
    images.names.append("new")
    with pytest.raises(ImageGCError, match=r"\(100% of 100 B used\).*\(freed 10 bytes\)") as caught:
        await gc.collect_unused_images(["used"])
    assert caught.value.reason == "FreeDiskSpaceFailed"
    assert images.names == ["used", "pinned", "new"]


async def test_a_maximum_age_counts_without_pressure():
    images = Images("a", "b", others=0)
    gc, clock = await collector(images, max_age=1000)
    clock.advance(850)
    await gc.collect_unused_images([])
    assert images.names == ["b"]


@pytest.mark.parametrize(("high", "low"), [(101, 80), (85, -1), (80, 85)])
def test_thresholds_are_checked(high, low):
    with pytest.raises(ValueError, match="ThresholdPercent"):
        ImageGCPolicy(high, low)
