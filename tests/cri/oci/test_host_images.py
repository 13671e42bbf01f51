"""Pods whose image is this host."""

import asyncio
import json
import os
import sys
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from kube import Client, Cluster, ImageRule
from kube.cri.interface import ContainerConfig, ImageSpec, RuntimeServiceError, RuntimeUnavailableError
from kube.cri.programs.rule_syntax import parse_host_images
from kube.cri.programs.rules import find_image_rule
from kube.cri.simulated.images import SimulatedImages, build_fake_image
from tests.cri.gate import refuse
from tests.platforms import needs

PROGRAM = """
import json, os, sys

def can_write(path):
    try:
        open(path, "w").close()
    except OSError:
        return False
    return True

files = ("/etc/shop/a.py", "/usr/share/doc/shop/deep/b.py", "/var/run/shop/a.py")
print(json.dumps({
    "arguments": sys.argv[1:],
    "prefix": sys.prefix,
    "variables": [os.environ.get(name) for name in ("OWN", "CI_TOKEN")],
    "files": [open(path).read() for path in files],
    "home": os.listdir(os.path.expanduser("~")),
    "writes": [can_write(f"{path}/kube-new") for path in (os.environ["HOME"], "/tmp", "/var/tmp", ".")],
}))
"""
MOUNTS = [
    {"name": "files", "mountPath": "/etc/shop"},
    {"name": "files", "mountPath": "/usr/share/doc/shop/deep/b.py", "subPath": "a.py"},
    {"name": "files", "mountPath": "/var/run/shop"},
]


@asynccontextmanager
async def running(**settings: Any) -> AsyncIterator[Client]:
    cluster = Cluster(dns_upstreams=(), **settings)
    try:
        await cluster.start()
    except RuntimeUnavailableError as error:
        refuse(error)
    try:
        await cluster.client.apply(
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: files}, data: {a.py: hello}}"
        )
        yield cluster.client
    finally:
        await cluster.stop()


async def create(client: Client, name: str, **container: Any) -> None:
    spec = {
        "restartPolicy": "Never",
        "volumes": [{"name": "files", "configMap": {"name": "files"}}],
        "containers": [{"name": "main", "volumeMounts": MOUNTS, **container}],
    }
    await client.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})


async def output(client: Client, name: str, **container: Any) -> str:
    await create(client, name, **container)
    pod = await client.wait_for(
        "pod", name, lambda pod: pod.status.phase in ("Succeeded", "Failed"), timeout=120
    )
    log = await client.logs(name)
    assert pod.status.phase == "Succeeded", (log, pod.status.container_statuses)
    return log


@pytest.mark.parametrize("runtime", ["process", "oci"])
async def test_a_pod_with_a_host_image_is_a_container(
    runtime: str, real_node: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = tmp_path / "my project:1,2"
    project.mkdir(mode=0o700)
    (project / "shop.py").write_text(PROGRAM)
    (project / "shop.py").chmod(0o644)
    monkeypatch.chdir(project)
    monkeypatch.setenv("CI_TOKEN", "secret")
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    images = ["python:*", "shop=python3 -m shop first"]
    async with running(runtime=runtime, host_images=images, image_dir=tmp_path / "images") as client:
        own = [{"name": "OWN", "value": "own"}]
        assert json.loads(await output(client, "entry", image="shop:dev", args=["second"], env=own)) == {
            "arguments": ["first", "second"],
            "prefix": sys.prefix,
            "variables": ["own", None],
            "files": ["hello"] * 3,
            "home": [],
            "writes": [True] * 4,
        }
        written = [f"{folder}/kube-new" for folder in (".", "/tmp", "/var/tmp")]
        assert not any(map(os.path.exists, (*written, "/etc/shop", "/usr/share/doc/shop")))

        user = await output(client, "user", image="shop", securityContext={"runAsUser": 1234})
        assert json.loads(user)["writes"] == [True, True, True, False]
        locked = await output(
            client, "locked", image="shop", securityContext={"readOnlyRootFilesystem": True}
        )
        assert json.loads(locked)["writes"] == [False] * 4

        await create(client, "shell", image="shop", command=["sleep", "1000"], workingDir="/usr/lib/shop/new")
        await client.wait_for("pod", "shell", "Ready", timeout=120)
        assert (await client.exec("shell", ["pwd"])).stdout == "/usr/lib/shop/new\n"

        await create(client, "nothing", image="python")
        await client.wait_for(
            "pod", "nothing", lambda pod: "add one to the rule for python:*" in str(pod.status), timeout=120
        )


async def test_a_pod_sees_a_file_that_was_saved_by_renaming(real_node: None, tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text("old")
    async with running(
        runtime="process", programs={"app": {"host_image": True, "directory": tmp_path}}
    ) as client:
        probe = {"exec": {"command": ["cat", "app.py"]}, "periodSeconds": 1, "timeoutSeconds": 60}
        script = "until grep new app.py; do sleep 0.2; done"
        await create(client, "app", image="app", command=["sh", "-c", script], readinessProbe=probe)
        await client.wait_for("pod/app", timeout=120)
        (tmp_path / "saved").write_text("new")
        (tmp_path / "saved").replace(tmp_path / "app.py")
        await client.wait_for("pod", "app", "Succeeded", timeout=120)
        assert await client.logs("app") == "new\n"


async def print_name(pod: Any) -> None:
    pod.log(f"{pod.path(pod.args[0]).name}")


@pytest.mark.parametrize("runtime", ["process", "simulated"])
async def test_a_mounted_file_keeps_its_name_for_a_program(runtime: str, real_node: None) -> None:
    """With ``process``, the rules also take precedence over a host image."""
    programs = [
        ImageRule(image="command", command=["sh", "-c", 'basename "$0"; cat "$0"']),
        ImageRule(image="coroutine", run=print_name),
    ]
    images = ["*"] if runtime == "process" else []
    async with running(runtime=runtime, programs=programs, host_images=images) as client:
        arguments = [MOUNTS[1]["mountPath"]]
        assert (await output(client, "command", image="command", args=arguments)).split() == ["b.py", "hello"]
        assert await output(client, "coroutine", image="coroutine", args=arguments) == "b.py\n"


@pytest.mark.parametrize(
    ("pattern", "image", "matches"),
    [
        ("python:*", "python", True),
        ("python:*", "docker.io/library/python:3", True),
        ("python", "python:3", True),
        ("a/b:*", "docker.io/a/b", True),
        ("python:3", "python:2", False),
        ("python", "example.com/python", False),
        ("*", "host:///bin/sh", False),
    ],
)
def test_host_image_patterns_match_whole_names_where_images_can_be_pulled(
    pattern: str, image: str, matches: bool
) -> None:
    assert (find_image_rule(parse_host_images([pattern]), image, can_pull=True) is not None) == matches


@pytest.mark.parametrize("text", ["", "=a", "a=", "a='", "a b", "host://a"])
def test_a_malformed_host_image_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="host image"):
        Cluster(runtime="process", host_images=[text])


def test_containerd_refuses_host_images() -> None:
    with pytest.raises(ValueError, match="need the runtime process or oci"):
        Cluster(runtime="containerd", host_images=["python"])


def test_a_port_of_an_unknown_node_is_refused() -> None:
    with pytest.raises(ValueError, match="node-1: the cluster has no such node"):
        Cluster(runtime="process", publish=["0:node-1:80"])


@needs.namespaces
async def test_only_the_rule_of_a_host_image_replaces_an_image_and_it_needs_a_command() -> None:
    from kube.cri.oci.host_images import HostImageService

    rules = [ImageRule(image="plain", command="a"), ImageRule(image="host", host_image=True)]
    images = HostImageService(lambda: rules, SimulatedImages(None, None))
    for name in ("plain", "other"):
        assert await images.image_status(ImageSpec(name)) == build_fake_image(name)
    image = await images.image_status(ImageSpec("host"))
    assert "KUBE_PROGRAM_IMPORT_PATH" not in str((await images.acquire_rootfs(image.id)).config.env)
    with pytest.raises(RuntimeServiceError, match="no command specified"):
        images.apply_rule(ContainerConfig("main", "host", image.id))


@needs.proc
def test_a_refresh_remounts_only_the_overlays_with_code_that_are_still_in_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from kube.cri.oci import host_root

    device = f"{os.major(tmp_path.stat().st_dev)}:{os.minor(tmp_path.stat().st_dev)}"
    mounts = (
        ("code", device, "kube-host-code"),
        ("other", device, "overlay"),
        ("replaced", "0:0", "kube-host-code"),
    )
    table, remounted = "", []
    for name, number, source in mounts:
        (tmp_path / name).mkdir()
        table += f"2 1 {number} / {tmp_path / name} rw - overlay {source} rw\n"
    with monkeypatch.context() as patch:
        patch.setattr(sys, "argv", ["", "refresh"])
        patch.setattr(Path, "read_bytes", lambda _: table.encode())
        patch.setattr(host_root, "select", Mock(select=Mock(side_effect=[([],), ([sys.stdin],)])))
        patch.setattr(host_root, "_mount", lambda _source, place, *_: remounted.append(place.resolve().name))
        host_root.main()
    assert remounted == ["code"]


@needs.namespaces
@pytest.mark.parametrize(("host_containers", "processes"), [(0, 0), (2, 1)])
async def test_a_node_refreshes_files_in_one_process_if_it_has_host_images(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, host_containers: int, processes: int
) -> None:
    from kube.cri.oci import containers, host_images

    images = ["sha256:1", *[host_images.PREFIX] * host_containers]
    stored = [
        (name, Mock(sandbox_id="pod", status=Mock(id=name), config=ContainerConfig(name, "web", image)))
        for name, image in zip("abc", images, strict=False)
    ]
    monkeypatch.setattr(containers.records, "load_records", lambda *_: stored)
    for name in ("Container", "specifications"):
        monkeypatch.setattr(containers, name, Mock())
    machine = Mock(spawn=AsyncMock(return_value=Mock(wait=AsyncMock())))
    unused = dict.fromkeys(("images", "shared", "clock", "new_id", "on_exit"))
    manager = containers.OciContainerManager(
        machine, {"": None}, sandboxes={"pod": Mock(handler="")}, folder=tmp_path, **unused
    )
    async with aclosing(manager):
        await manager.start(is_new=False)
        await asyncio.sleep(0)
    assert [each.args[-1] for each in machine.spawn.call_args_list] == ["refresh"] * processes


@needs.namespaces
async def test_the_rule_of_a_plain_command_hides_no_host_image_from_a_runtime(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from kube.actors.node import container_node

    def refuse_node(_name: str, options: Any) -> None:
        from kube.cri.oci.node import list_host_images

        assert [find_image_rule(list_host_images(options), each).image for each in ("plain", "app")] == [
            "*",
            "app",
        ]
        raise RuntimeUnavailableError("checked")

    monkeypatch.setattr(container_node, "choose_runtime", AsyncMock())
    monkeypatch.setattr(container_node, "create_node_runtime", refuse_node)
    programs = Mock(rules=[ImageRule(image="plain", command="a"), ImageRule(image="app", host_image=True)])
    factory = container_node.ContainerNodeFactory(
        Mock(),
        tmp_path,
        tmp_path,
        programs,
        host_images=parse_host_images(["*"]),
        network=AsyncMock(),
        proxy=None,
        make_api=Mock(),
    )
    with pytest.raises(RuntimeUnavailableError, match="checked"):
        await factory.create_node(Mock(node_name="node-0"), Mock(), "oci", Mock())
