"""Runs the commands of the guide about real containers, as they are written, on a host of their own."""

import asyncio
import io
import json
import os
import sys
import tarfile
from asyncio.subprocess import PIPE, STDOUT
from pathlib import Path

import pytest

from tests.actors.node.container_node.conftest import busybox
from tests.cri.gate import refuse
from tests.docs.test_documents import LOOKS, REAL, blocks, commands, shows
from tests.e2e.harness import READY, REPOSITORY, first_kubectl

REGISTRY = """
version: 0.1
storage: {inmemory: {}}
http: {addr: "127.0.0.1:5000"}
"""


@pytest.fixture
def home(real_node: None, tmp_path: Path) -> Path:
    """The user's home directory, with kubectl and the archive of an image."""
    kubectl_path = first_kubectl()
    (tmp_path / "kubectl").symlink_to(Path(kubectl_path).resolve())
    save(tmp_path / "busybox.tar")
    (tmp_path / "registry.yml").write_text(REGISTRY)
    return tmp_path


def save(archive: Path) -> None:
    """Write what ``docker save busybox:1.36`` writes."""
    image = busybox()
    manifest = [{"Config": "config", "RepoTags": ["busybox:1.36"], "Layers": ["layer"]}]
    files = {"manifest.json": json.dumps(manifest).encode(), "config": image.config, "layer": image.layers[0]}
    with tarfile.open(archive, "w") as target:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            target.addfile(entry, io.BytesIO(content))


@pytest.mark.parametrize("section", REAL)
async def test_the_commands_of_the_page_work(section: str, home: Path) -> None:
    if sys.platform != "linux" or os.geteuid() != 0:
        refuse("these commands are for root")
    from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces

    environment = {
        **os.environ,
        "HOME": str(home),
        "TMPDIR": str(home),  # because the command is killed, and leaves its temporary files
        "KUBECONFIG": str(home / ".kube" / "kube-actors.yaml"),
        "PATH": os.pathsep.join([str(home), str(Path(sys.executable).parent), os.environ["PATH"]]),
    }
    host = NodeLinuxNamespaces("host", home / "host")
    await host.start()
    started: list[asyncio.subprocess.Process] = []

    async def start(command: str, until: str) -> None:
        """Run a command in the background, and wait for a line of its output."""
        process = await host.spawn(
            "sh", "-c", f"exec {command}", stdout=PIPE, stderr=STDOUT, env=environment, cwd=REPOSITORY
        )
        started.append(process)
        async with asyncio.timeout(READY):
            while until not in (line := (await process.stdout.readline()).decode()):
                assert line, f"{command} has ended"

    async def holds(command: str, expected: list[str], functions: str) -> None:
        script, printed = f"{functions}{command}\n".encode(), "no answer"
        try:
            async with asyncio.timeout(READY):
                while True:
                    try:
                        output = await host.run("bash", stdin=script, env=environment, cwd=REPOSITORY)
                    except NodeCommandError as error:
                        printed = str(error)
                    else:
                        if shows(printed := output.decode(), expected):
                            return
                    assert LOOKS.match(command) or command.startswith("curl "), f"{command}: {printed}"
        except TimeoutError:
            pytest.fail(f"{command}: {printed}")

    try:
        await start(f"docker-registry serve {home}/registry.yml", "listening on")
        target = "docker://localhost:5000/busybox:1.36"
        copy = ("skopeo", "copy", "--insecure-policy", "--dest-tls-verify=false")
        await host.run(*copy, f"docker-archive:{home}/busybox.tar", target)
        if section != "Pull and import images":
            await host.run("kube", "image", "import", str(home / "busybox.tar"), env=environment)
        functions = ""
        page = blocks(REPOSITORY / "docs/guides/real-nodes.md")
        shown = [block for block in page if block.language == "console" and block.section == section]
        assert shown
        for block in shown:
            for command, expected in commands(block):
                if command.startswith("kube up "):
                    await start(command, "ready at")
                elif "() {" in command:
                    functions += f"{command}\n"
                else:
                    await holds(command, expected, functions)
    finally:
        await host.close()
        for process in started:
            await process.communicate()
