"""Pods in a real containerd: their life, streams and failures are those that a kubelet expects."""

import asyncio

import pytest

from kube.base.clock import SystemClock
from kube.base.process.pids import descendants, kill_all
from kube.cri.interface import (
    AuthConfig,
    ContainerConfig,
    ContainerEventType,
    ContainerState,
    ExecTimeoutError,
    ImageSpec,
    RuntimeNotFoundError,
    RuntimeServiceError,
    SandboxState,
)
from kube.cri.linux import LinuxContainerResources
from kube.cri.node_runtime import NodeRuntimeOptions
from tests.cri.containerd.conftest import BUSYBOX, Terminal, until

REGISTRY = """\
version: 0.1
storage: {{filesystem: {{rootdirectory: {folder}/data}}}}
http: {{addr: "127.0.0.1:5000"}}
auth: {{htpasswd: {{realm: test, path: {folder}/users}}}}
"""
USERS = "kube:$2b$04$C7KeafOwE.d.TN1doAeB6eGkpZW7UtNN4RGccHqC7P/rCdRegTQGS\n"
"""The password is ``secret``."""


async def test_a_pod_is_started_stopped_and_removed(pod):
    runtime, events = pod.runtime, []
    assert (runtime.name, bool(runtime.version)) == ("containerd", True)
    container = await pod.run("echo out; echo err >&2; exec busybox sleep 1000")
    assert await runtime.status() == ""
    runtime.listen(events.append)
    status = await pod.status()
    assert (status.sandbox.state, status.sandbox.ips) == (SandboxState.READY, ("10.9.0.2",))
    assert (status.find_container_status("main").state, status.find_container_status("main").image) == (
        ContainerState.RUNNING,
        BUSYBOX,
    )
    assert await runtime.list_pod_sandboxes() == {"uid-1": pod.sandbox}

    log = pod.streams.container_log(container)
    assert await log.wait_for_line(1)
    assert {(log.read_line(each).stream, log.read_line(each).text) for each in range(2)} == {
        ("stdout", b"out\n"),
        ("stderr", b"err\n"),
    }

    await runtime.update_container_resources(
        container, LinuxContainerResources(memory_limit_in_bytes=32 << 20)
    )
    (usage,) = await runtime.list_pod_sandbox_stats()
    assert (usage.uid, usage.containers[0].name) == ("uid-1", "main")
    assert usage.memory.working_set_bytes > 0

    await until(lambda: events)
    await runtime.stop_container(container, 0)
    status = (await pod.status()).find_container_status("main")
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 137, "Error")
    assert not await log.wait_for_line(2)
    await runtime.stop_pod_sandbox(pod.sandbox)
    await runtime.remove_pod_sandbox(pod.sandbox)
    assert (await pod.status()).sandbox is None

    await until(lambda: events and events[-1].type is ContainerEventType.DELETED)
    assert {event.pod_uid for event in events} == {"uid-1"}


async def test_commands_and_ports(pod):
    server = "busybox httpd -p 127.0.0.1:80"
    container = await pod.run(f"{server}; while read line; do echo got $line; done", stdin=True)
    runtime, streams = pod.runtime, pod.streams

    await streams.exec(container, ["/bin/busybox", "true"], Terminal())
    typed = Terminal(b"typed")
    script = "busybox cat; echo bad >&2; exit 3"
    assert await streams.exec(container, ["/bin/busybox", "sh", "-c", script], typed) == 3
    assert (typed.out, typed.error) == (b"typed", b"bad\n")
    screen = Terminal(b"", is_tty=True)
    script = "while :; do busybox stty size; busybox usleep 10000; done"
    drawing = asyncio.create_task(streams.exec(container, ["/bin/busybox", "sh", "-c", script], screen))
    await until(lambda: b"50 132\r\n" in screen.out)
    drawing.cancel()

    found = await runtime.exec_sync(container, ["/bin/busybox", "sh", "-c", "echo ok; exit 2"], 60)
    assert (found.stdout, found.exit_code) == (b"ok\n", 2)
    with pytest.raises(
        ExecTimeoutError, match=r'^command timed out: "/bin/busybox sleep 9" timed out after 1s$'
    ):
        await runtime.exec_sync(container, ["/bin/busybox", "sleep", "9"], 1)

    attached = Terminal(b"hello\n", insists=True)
    attaching = asyncio.create_task(streams.attach(container, attached))
    await until(lambda: b"got hello\n" in attached.out)
    attaching.cancel()

    reader, writer = await streams.connect("uid-1", 80)
    writer.write(b"GET /missing HTTP/1.0\r\n\r\n")
    assert (await reader.read()).startswith(b"HTTP/1.1 404 Not Found")
    writer.close()
    reader, writer = await streams.connect("uid-1", 81)
    with pytest.raises(RuntimeServiceError, match=r"failed to connect to localhost:81 .* connection refused"):
        await reader.read()
    writer.close()


async def test_a_restart_of_containerd_leaves_containers_alone(pod):
    events = []
    container = await pod.run("exec busybox sleep 1000")
    pod.runtime.listen(events.append)
    await pod.node._engine.machine.run("busybox", "killall", "-9", "containerd")

    async def is_down():
        return await pod.runtime.status() == "container runtime is down"

    async def is_back():
        return await pod.runtime.status() == ""

    await until(is_down)
    with pytest.raises(RuntimeServiceError, match=r"^rpc error: code = Unavailable desc = "):
        await pod.status()
    await until(is_back)
    assert (await pod.status()).find_container_status("main").state is ContainerState.RUNNING
    await pod.runtime.stop_container(container, 0)

    await until(lambda: events and events[-1].type is ContainerEventType.STOPPED)


async def test_a_node_that_starts_again_waits_until_containerd_has_recovered(pod, tmp_path):
    from kube.cri.containerd.node import ContainerdNode

    # containerd's socket opens before the recovery, which takes longer with each container.
    await pod.run("exec busybox sleep 1000")
    for number in range(300):
        config = ContainerConfig(f"c-{number}", BUSYBOX, BUSYBOX)
        await pod.runtime.create_container(pod.sandbox, config, pod.config)
    await pod.node.aclose()
    again = ContainerdNode(
        NodeRuntimeOptions(
            name="node-1",
            root=pod.node.machine.folder,
            clock=SystemClock(),
            images=tmp_path / "images",
            network=pod.node._network,
        )
    )
    try:
        await again.start()
        assert await again.runtime.list_pod_sandboxes() == {"uid-1": pod.sandbox}
    finally:
        await again.aclose()


async def test_failures_have_the_runtimes_messages(pod):
    with pytest.raises(RuntimeServiceError, match=r"OCI runtime create failed: .*nope"):
        await pod.run(command=("/nope",))
    with pytest.raises(RuntimeNotFoundError, match="rpc error: code = NotFound desc = "):
        await pod.runtime.exec_sync("missing", ["true"], 1)
    await pod.runtime.stop_container("missing", 1)
    await pod.runtime.remove_container("missing")
    await pod.runtime.remove_pod_sandbox("missing")


async def test_images_come_from_a_registry_with_credentials(node, tmp_path):
    machine, images = node._engine.machine, node.images
    (tmp_path / "users").write_text(USERS)
    (tmp_path / "registry.yml").write_text(REGISTRY.format(folder=tmp_path))
    archive = tmp_path / "image.tar"
    await machine.run("ctr", "-n", "k8s.io", "images", "export", str(archive), BUSYBOX)
    registry = await machine.spawn(
        "docker-registry",
        "serve",
        str(tmp_path / "registry.yml"),
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.DEVNULL,
    )

    async def listens():
        try:
            _, writer = await node.streams.dial("127.0.0.1", 5000)
        except OSError:
            return False
        writer.close()
        return True

    await until(listens)
    target = "127.0.0.1:5000/team/app:1"
    await machine.run(
        *("skopeo", "copy", "--dest-tls-verify=false", "--dest-creds", "kube:secret"),
        *(f"oci-archive:{archive}", f"docker://{target}"),
    )
    assert await images.image_status(ImageSpec(target)) is None
    with pytest.raises(RuntimeServiceError, match=r"^failed to pull and unpack image .*: 401 Unauthorized$"):
        await images.pull_image(ImageSpec(target))
    with pytest.raises(
        RuntimeNotFoundError, match=r"^rpc error: code = NotFound desc = failed to pull and unpack image"
    ):
        await images.pull_image(ImageSpec("127.0.0.1:5000/team/app:2"), AuthConfig("kube", "secret"))
    image = await images.pull_image(ImageSpec(target), AuthConfig("kube", "secret"))
    assert target in image.repo_tags
    assert image.id in {each.id for each in await images.list_images()}
    await images.remove_image(ImageSpec(target))
    assert await images.image_status(ImageSpec(target)) is None
    assert (await images.image_fs_info()).image_filesystems
    # Killing nsenter would orphan the registry, and the node can't end until the host has reaped it.
    kill_all(descendants(registry.pid) or [registry.pid])
    await registry.wait()
