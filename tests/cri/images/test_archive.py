"""Archives of images, written here as Docker does, and by skopeo."""

import asyncio
import io
import json
import shutil
import tarfile

import pytest

from kube.cri.images.store import ImageStore
from kube.cri.interface import ImageSpec, RuntimeServiceError
from tests.cri.gate import refuse
from tests.cri.images.building import Built, digest, entry, layer, push
from tests.platforms import needs

FIRST, SECOND = layer(entry("one", b"1")), layer(entry("two", b"2"))


def docker_archive(path, image, *names, **files):
    """What ``docker save`` wrote before version 25, with a link in place of a layer that is there twice."""
    files = {
        "manifest.json": json.dumps(
            [{"Config": "config.json", "RepoTags": names, "Layers": ["a/layer.tar", "b/layer.tar"]}]
        ).encode(),
        "config.json": image.config,
        "a/layer.tar": image.layers[0],
        **files,
    }
    with tarfile.open(path, "w") as archive:
        for name, content in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(content)
            archive.addfile(info, io.BytesIO(content))
        info = tarfile.TarInfo("b/layer.tar")
        info.type, info.linkname = tarfile.SYMTYPE, "../a/layer.tar"
        archive.addfile(info)


async def test_an_archive_of_docker_save_is_imported(store, tmp_path):
    image = Built(FIRST, FIRST, compress=bytes, Cmd=["/one"])
    docker_archive(tmp_path / "saved.tar", image, "app:1", "quay.io/team/app:2")
    (record,) = await store.import_archive(tmp_path / "saved.tar")
    assert (record.id, record.repo_tags) == (image.id, ("docker.io/library/app:1", "quay.io/team/app:2"))
    root = await store.acquire_rootfs("app:1")
    assert [(each / "one").read_text() for each in root.layers] == ["1"]
    assert root.config.cmd == ("/one",)


@pytest.mark.parametrize("kind", ["oci-archive", "docker-archive"])
async def test_archives_of_skopeo_are_imported(front, store, tmp_path, kind):
    if shutil.which("skopeo") is None:
        refuse("there is no skopeo")
    image = Built(FIRST, SECOND)
    await push(front.registry, "archived", image)
    source, target = f"docker://{front.registry}/archived:1", f"{kind}:{tmp_path}/image.tar:quay.io/app:3"
    command = ("skopeo", "copy", "-q", "--insecure-policy", "--src-tls-verify=false", source, target)
    assert await (await asyncio.create_subprocess_exec(*command)).wait() == 0

    (record,) = await store.import_archive(tmp_path / "image.tar")

    assert (record.id, record.repo_tags) == (image.id, ("quay.io/app:3",))
    expected = (f"quay.io/app@{digest(image.manifest)}",) if kind == "oci-archive" else ()
    assert record.repo_digests == expected
    assert len((await store.acquire_rootfs("quay.io/app:3")).layers) == 2


async def test_a_name_can_be_given(store, tmp_path):
    docker_archive(tmp_path / "saved.tar", Built(FIRST, FIRST, compress=bytes))
    with pytest.raises(RuntimeServiceError, match="the archive does not name its image"):
        await store.import_archive(tmp_path / "saved.tar")
    await store.import_archive(tmp_path / "saved.tar", "app:1")
    assert await store.image_status(ImageSpec("app:1")) is not None


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({"manifest.json": b"{"}, "invalid manifest.json"),
        ({"manifest.json": b'[{"Config":"absent","Layers":[]}]'}, "has no file absent"),
        (
            {"manifest.json": b'[{"Config":"config.json","Layers":[],"RepoTags":["app:1"]}]'},
            "mismatched image rootfs",
        ),
        ({"config.json": Built(SECOND, SECOND).config}, "wrong diff id"),
    ],
    ids=["manifest", "file", "layers", "content"],
)
async def test_malformed_archives_are_refused(store, tmp_path, files, reason):
    docker_archive(tmp_path / "saved.tar", Built(FIRST, FIRST, compress=bytes), "app:1", **files)
    with pytest.raises(RuntimeServiceError, match=f"failed to import .*: .*{reason}"):
        await store.import_archive(tmp_path / "saved.tar")
    assert await store.list_images() == ()


async def test_a_file_that_is_no_archive_is_refused(store, tmp_path):
    (tmp_path / "text").write_text("abc" * 1000)
    with pytest.raises(RuntimeServiceError, match="this is not an archive of images"):
        await store.import_archive(tmp_path / "text")


@pytest.mark.parametrize("form", [tarfile.PAX_FORMAT, tarfile.GNU_FORMAT], ids=["pax", "gnu"])
async def test_an_oversized_header_is_refused(store, tmp_path, form):
    with tarfile.open(tmp_path / "saved.tar", "w:gz", format=form) as archive:
        archive.addfile(tarfile.TarInfo("n" * 2_000_000))
    with pytest.raises(RuntimeServiceError, match="header field too long"):
        await store.import_archive(tmp_path / "saved.tar")


@needs.namespaces
def test_an_ordinary_user_without_newuidmap_is_told_the_package(tmp_path, monkeypatch):
    """Only ``unshare`` is on the PATH."""
    (tmp_path / "unshare").symlink_to(shutil.which("unshare") or refuse("there is no unshare"))
    docker_archive(tmp_path / "saved.tar", Built(FIRST, FIRST, compress=bytes), "app:1")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    with pytest.raises(RuntimeServiceError, match=r"unshare: .* need the program newuidmap.*Install"):
        asyncio.run(ImageStore(tmp_path / "images").import_archive(tmp_path / "saved.tar"))


@pytest.mark.parametrize("target", ["absent", "manifest.json"], ids=["broken", "circular"])
async def test_a_link_that_leads_to_no_file_is_refused(store, tmp_path, target):
    link = tarfile.TarInfo("manifest.json")
    link.type, link.linkname = tarfile.SYMTYPE, target
    with tarfile.open(tmp_path / "saved.tar", "w") as archive:
        archive.addfile(link)
    with pytest.raises(RuntimeServiceError, match=r"manifest\.json in the archive is not a file"):
        await store.import_archive(tmp_path / "saved.tar")
