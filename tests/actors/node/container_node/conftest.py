"""A cluster with real nodes, and an image that consists of busybox."""

import shutil
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest

from kube import Cluster
from kube.api.types.core_v1 import PodLogOptions
from kube.cri.images.store import ImageStore
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError
from tests.cri.gate import refuse
from tests.cri.images.building import Built, entry, folder, layer, push
from tests.cri.images.conftest import registry
from tests.cri.leftovers import host_network, machines

__all__ = ("host_network", "machines", "registry")

COMMANDS = (
    "awk cat chmod cp date dd echo env false grep head hostname httpd id kill ls mkdir mount nc nslookup "
    "printf ps readlink rm sed seq sh sleep sort stat tail tar test timeout top touch tr true wc wget yes"
)


def busybox(*layers: bytes, **config: object) -> Built:
    """``layers`` lie above that of busybox."""
    program = shutil.which("busybox") or refuse("busybox is not installed")
    links = [entry(f"bin/{name}", type=b"2", linkname="busybox") for name in COMMANDS.split()]
    return Built(
        layer(
            folder("bin"),
            folder("etc"),
            folder("tmp", 0o1777),
            entry("bin/busybox", Path(program).read_bytes(), mode=0o755),
            entry("etc/passwd", b"root:x:0:0::/:/bin/sh\n"),
            *links,
        ),
        *layers,
        **{"Env": ["PATH=/bin"], "Cmd": ["sleep", "1000"], **config},
    )


async def log(cluster: Cluster, name: str) -> str:
    server = cluster.nodes["node-0"].server
    assert server is not None
    pieces = server.container_logs("default", name, "main", PodLogOptions())
    return b"".join([piece async for piece in pieces]).decode()


@pytest.fixture(scope="session")
def images(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("images")


@pytest.fixture
async def image(real_node: None, registry: str, images: Path) -> str:
    """The name of the image, which is present on the node."""
    name = f"{registry}/busybox:1"
    if not await ImageStore(images).list_images():
        await push(registry, "busybox", busybox())
        await ImageStore(images).pull(name)
    return name


@pytest.fixture
async def cluster(real_node: None, images: Path) -> AsyncGenerator[Cluster]:
    made = Cluster(nodes=1, runtime="oci", image_dir=images, dns_upstreams=())
    try:
        await made.start()
    except (RuntimeServiceError, RuntimeUnavailableError) as error:
        refuse(error)
    yield made
    await made.stop()
