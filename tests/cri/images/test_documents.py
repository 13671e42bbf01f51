import json

import pytest

from kube.cri.images.documents import (
    Descriptor,
    ImageError,
    ImageIndex,
    Platform,
    parse_image_configuration,
    parse_manifest_or_index,
    select_platform_manifest,
    verify_content,
)
from tests.cri.images.building import digest


def index(*platforms):
    """Descriptors whose sizes are their places. A platform is OS/ARCHITECTURE/VARIANT, or "" if it is not named."""
    manifests = []
    for place, text in enumerate(platforms):
        os, architecture, variant = (*text.split("/"), "", "")[:3]
        platform = Platform(architecture, os, variant) if text else None
        manifests.append(Descriptor(digest(text.encode()), place, platform=platform))
    return ImageIndex(tuple(manifests))


@pytest.mark.parametrize(
    ("machine", "platforms", "place"),
    [
        ("x86_64", ["linux/arm64/v8", "linux/amd64"], 1),
        ("x86_64", ["linux/386", "linux/amd64"], 1),
        ("x86_64", ["linux/386", "unknown/unknown"], 0),
        ("x86_64", ["windows/amd64", "linux/amd64/v1"], 1),
        ("aarch64", ["linux/arm/v7", "linux/arm64/v8"], 1),
        ("aarch64", ["linux/arm/v6", "linux/arm/v7"], 1),
        ("armv7l", ["linux/arm64", "linux/arm"], 1),
        ("riscv64", ["linux/amd64", "linux/riscv64"], 1),
        ("x86_64", ["linux/arm64", ""], 1),
    ],
)
def test_the_platform_that_fits_best_is_chosen(machine, platforms, place):
    assert select_platform_manifest(index(*platforms), machine).size == place


def test_no_platform_fits():
    with pytest.raises(ImageError, match="no match for platform in manifest: not found"):
        select_platform_manifest(index("linux/s390x", "windows/amd64"), "x86_64")


def test_content_is_compared_with_its_descriptor():
    named = Descriptor(digest(b"abc"), 3)
    assert verify_content(named, b"abc") == b"abc"
    with pytest.raises(
        ImageError, match=r"unexpected commit digest sha256:.*, expected sha256:.*: failed precondition"
    ):
        verify_content(named, b"abd")
    with pytest.raises(ImageError, match="unexpected commit size 4, expected 3: failed precondition"):
        verify_content(named, b"abcd")


@pytest.mark.parametrize(
    "document",
    [
        {"schemaVersion": 1},
        {"schemaVersion": 2},
        {"config": {"digest": "sha256:../../etc", "size": 1}, "layers": []},
        {"config": {"digest": digest(b""), "size": -1}, "layers": []},
        {"manifests": 1},
        [],
    ],
    ids=["version 1", "empty", "digest", "size", "index", "list"],
)
def test_malformed_manifests_are_refused(document):
    with pytest.raises(ImageError):
        parse_manifest_or_index(json.dumps(document).encode())


@pytest.mark.parametrize(
    "content", [b"{", b"[]", b'{"config":{"Env":1}}', b'{"rootfs":{"diff_ids":["sha256:/x"]}}']
)
def test_malformed_configurations_are_refused(content):
    with pytest.raises(ImageError):
        parse_image_configuration(content)
