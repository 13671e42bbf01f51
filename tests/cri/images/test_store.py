"""Images from a real registry."""

import asyncio
import json
import os

import pytest

from kube.api.types.core_v1 import Secret
from kube.cri.images.keyring import credentials_from_secrets
from kube.cri.images.store import ImageStore
from kube.cri.interface import AuthConfig, Image, ImageSpec, RuntimeNotFoundError, RuntimeServiceError
from tests.cri.images.building import Built, digest, entry, folder, layer, push, push_index
from tests.platforms import needs
from tests.store.servers import free_port

BASE = layer(folder("bin"), entry("bin/app", os.urandom(300_000), mode=0o755))
SETTINGS = layer(folder("etc"), entry("etc/app.conf", b"one"))
OTHER_SETTINGS = layer(folder("etc"), entry("etc/app.conf", b"two"))


async def test_an_image_is_pulled_unpacked_and_described(front, store):
    image = Built(BASE, SETTINGS, Entrypoint=["/bin/app"], User="1000:1000", StopSignal="SIGQUIT")
    await push(front.registry, "app", image)
    name = f"{front.address}/app:1"
    repository = f"{front.address}/app"
    assert await store.image_status(ImageSpec(name)) is None

    pulled = await store.pull_image(ImageSpec(name))

    size = len(image.manifest) + len(image.config) + sum(map(len, image.layers))
    expected = Image(image.id, (name,), (f"{repository}@{digest(image.manifest)}",), size, uid=1000)
    assert pulled == expected
    for known in (name, image.id, image.id[7:20], f"{repository}@{digest(image.manifest)}"):
        assert await store.image_status(ImageSpec(known)) == expected
    assert await ImageStore(store._folder.root).list_images() == (expected,)
    root = await store.acquire_rootfs(image.id)
    assert root.config.entrypoint == ("/bin/app",)
    assert root.config.stop_signal == "SIGQUIT"
    assert [sorted(each.name for each in path.iterdir()) for path in root.layers] == [["etc"], ["bin"]]
    assert (root.layers[0] / "etc/app.conf").read_text() == "one"
    usage = (await store.image_fs_info()).image_filesystems[0]
    assert (usage.used_bytes, usage.inodes_used) == (300_003, 4)


async def test_a_shared_layer_is_fetched_and_kept_once(front, store):
    first, second = Built(BASE, SETTINGS), Built(BASE, OTHER_SETTINGS)
    await push(front.registry, "app", first, "1")
    await push(front.registry, "app", second, "2")

    await asyncio.gather(*(store.pull(f"{front.address}/app:{tag}") for tag in "1212"))

    layers = {digest(each): len(each) for image in (first, second) for each in image.layers}
    assert {key: front.sent[key] for key in layers} == layers
    assert len(list((store._folder.root / "layers").iterdir())) == 3
    assert list((store._folder.root / "downloads").iterdir()) == []
    assert list((store._folder.root / "work").iterdir()) == []
    front.requests.clear()
    await store.pull(f"{front.address}/app:1")
    assert front.requests == [("HEAD", "/v2/app/manifests/1")]


async def test_an_interrupted_download_resumes(front, store):
    image = Built(BASE)
    await push(front.registry, "app", image)
    front.cut_after = 100_000
    await store.pull(f"{front.address}/app:1")
    assert len(front.ranges) == 1
    assert int(front.ranges[0].removeprefix("bytes=").removesuffix("-")) > 0


async def test_the_next_process_continues_a_download_and_removes_unfinished_work(front, store):
    image = Built(BASE)
    await push(front.registry, "app", image)
    root = store._folder.root
    (root / "downloads").mkdir(parents=True)
    (root / "work/dead").mkdir(parents=True)
    compressed = image.layers[0]
    (root / "downloads" / digest(compressed)[7:]).write_bytes(compressed[:200_000])
    await store.pull(f"{front.address}/app:1")
    assert front.sent[digest(compressed)] == len(compressed) - 200_000
    assert list((root / "work").iterdir()) == []


async def test_a_corrupt_partial_download_is_fetched_again(front, store):
    image = Built(BASE)
    await push(front.registry, "app", image)
    (store._folder.root / "downloads").mkdir(parents=True)
    (store._folder.root / "downloads" / digest(image.layers[0])[7:]).write_bytes(bytes(1000))
    await store.pull(f"{front.address}/app:1")
    assert (await store.acquire_rootfs(f"{front.address}/app:1")).layers


async def test_the_image_for_this_machine_is_chosen(front, store, monkeypatch):
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    images = {"amd64": Built(BASE), "arm64": Built(SETTINGS, architecture="arm64")}
    await push_index(front.registry, "app", images)
    assert (await store.pull(f"{front.address}/app:1")).id == images["arm64"].id


async def test_errors_are_those_of_containerd(front, store):
    image = Built(BASE)
    await push(front.registry, "app", image)
    name = f"{front.address}/app:missing"
    start = f'failed to pull and unpack image "{name}": '

    async def failure(name, auth=None):
        with pytest.raises(RuntimeServiceError) as caught:
            await store.pull_image(ImageSpec(name), auth)
        return str(caught.value)

    assert await failure(name) == f'{start}failed to resolve reference "{name}": {name}: not found'
    closed = f"127.0.0.1:{free_port()}"
    assert (await failure(f"{closed}/app")).endswith(
        f'failed to do request: Head "http://{closed}/v2/app/manifests/latest": '
        f"dial tcp {closed}: connect: connection refused"
    )
    front.damage = True
    config = digest(image.config)
    assert (await failure(f"{front.address}/app:1")).endswith(f", expected {config}: failed precondition")
    front.user = "me:secret"
    denied = "pull access denied, repository does not exist or may require authorization: "
    assert (await failure(name)).endswith(f"{denied}authorization failed: no basic auth credentials")
    front.token = "abc"
    url = f"http://{front.address}/token"
    assert (await failure(name, AuthConfig("me", "wrong"))).endswith(
        f"failed to authorize: failed to fetch oauth token: unexpected status from GET request to {url}: "
        "401 Unauthorized"
    )
    assert await failure("UPPER") == 'failed to parse image reference "UPPER": invalid reference format'


@pytest.mark.parametrize("token", [None, "abc"], ids=["basic", "bearer"])
async def test_a_pods_pull_secret_authenticates_to_a_registry(front, store, token):
    await push(front.registry, "app", Built(BASE))
    front.user, front.token = "me:secret", token
    config = {"auths": {front.address: {"username": "me", "password": "secret"}}}
    secret = Secret(
        type="kubernetes.io/dockerconfigjson", data={".dockerconfigjson": json.dumps(config).encode()}
    )
    (auth,) = credentials_from_secrets([secret], f"{front.address}/app")
    assert (await store.pull_image(ImageSpec(f"{front.address}/app:1"), auth)).size > 300_000


async def test_layers_stay_as_long_as_an_image_or_container_needs_them(front, store):
    first, second = Built(BASE, SETTINGS), Built(BASE, OTHER_SETTINGS)
    for tag, image in (("1", first), ("2", second)):
        await push(front.registry, "app", image, tag)
        await store.pull(f"{front.address}/app:{tag}")
    root = await store.acquire_rootfs(first.id, "container-1")
    base, settings = root.layers[1], root.layers[0]
    assert {each.id: each.pinned for each in await store.list_images()} == {first.id: True, second.id: False}

    await store.remove_image(ImageSpec(first.id))
    await store.remove_image(ImageSpec(first.id))
    assert await store.image_status(ImageSpec(first.id)) is None
    assert settings.exists()
    await store.release_container_rootfs("container-1")
    assert not settings.exists()
    assert base.exists()
    await store.remove_image(ImageSpec(f"{front.address}/app:2"))
    assert not base.exists()
    with pytest.raises(RuntimeNotFoundError):
        await store.acquire_rootfs(first.id)


async def test_a_tag_names_one_image(front, store):
    first, second = Built(BASE), Built(SETTINGS)
    await push(front.registry, "app", first)
    await store.pull(f"{front.address}/app:1")
    await push(front.registry, "app", second)
    await store.pull(f"{front.address}/app:1")
    tags = {each.id: each.repo_tags for each in await store.list_images()}
    assert tags == {first.id: (), second.id: (f"{front.address}/app:1",)}


INDEX_OF_AN_EARLIER_RELEASE = """[{"id":"sha256:ID","config":{"entrypoint":[],"cmd":["sleep","1000"],"env":["PATH=/bin"],
"user":"web","working_dir":"/app","stop_signal":"","volumes":[],"exposed_ports":[],"labels":{}},
"layers":["LAYER","top-ID"],"size":2048444,"repo_tags":["localhost/app:1"],"repo_digests":[]}]"""


@needs.namespaces
async def test_a_store_of_an_earlier_release_opens_and_lends_its_layers_to_new_images(front, tmp_path):
    image, base = "3" * 64, digest(BASE).partition(":")[2]
    unpacked = {
        f"top-{image}": {"implied": [], "size": 0, "inodes": 1},
        base: {"diff_id": digest(BASE), "implied": [], "size": 300_000, "inodes": 2},
    }
    for name, facts in unpacked.items():
        (tmp_path / "layers" / name / "fs/bin").mkdir(parents=True)
        (tmp_path / "layers" / name / "unpacked.json").write_text(json.dumps(facts))
    (tmp_path / "index.json").write_text(
        INDEX_OF_AN_EARLIER_RELEASE.replace("ID", image).replace("LAYER", base)
    )
    store = ImageStore(tmp_path)

    assert await store.list_images() == (
        Image(f"sha256:{image}", ("localhost/app:1",), (), 2048444, username="web"),
    )
    root = await store.acquire_rootfs(f"sha256:{image}")
    assert root.layers == tuple(tmp_path / "layers" / name / "fs" for name in unpacked)
    assert (root.config.cmd, root.config.env, root.config.working_dir) == (
        ("sleep", "1000"),
        ("PATH=/bin",),
        "/app",
    )

    newer = Built(BASE, SETTINGS)
    await push(front.registry, "app", newer)
    await store.pull(f"{front.address}/app:1")
    assert digest(newer.layers[0]) not in front.sent
    assert all(each.exists() for each in root.layers)
