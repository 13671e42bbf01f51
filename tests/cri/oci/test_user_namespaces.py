"""Pods whose users are others on the host (``hostUsers: false``)."""

import pytest

from kube.cri.interface import Mount, RuntimeServiceError
from kube.cri.linux import (
    IDMapping,
    LinuxPodSandboxConfig,
    LinuxSandboxSecurityContext,
    NamespaceMode,
    NamespaceOption,
    UserNamespace,
)

MAPPING = (IDMapping(host_id=65536 * 7, container_id=0, length=65536),)
OPTIONS = NamespaceOption(userns_options=UserNamespace(NamespaceMode.POD, MAPPING, MAPPING))
POD = LinuxPodSandboxConfig(security_context=LinuxSandboxSecurityContext(namespace_options=OPTIONS))


async def test_root_of_the_pod_is_another_user_of_the_host(rig, tmp_path):
    if not rig.machine.is_root:
        pytest.skip("only root can give a pod users")
    (tmp_path / "data").mkdir()
    (tmp_path / "data/secret").write_text("words")
    (tmp_path / "data/secret").chmod(0o600)
    mounts = (
        Mount("/data", str(tmp_path / "data")),
        Mount("/one", str(tmp_path / "data/secret")),
        Mount("/of-node", "/run/only-in-the-node"),
    )
    container = await rig.container(await rig.sandbox(linux=POD), mounts=mounts)
    assert (await rig.run(container, "cat", "/proc/self/uid_map")).split() == ["0", str(65536 * 7), "65536"]
    assert (await rig.run(container, "id")).startswith("uid=0(root)")
    assert await rig.run(container, "hostname") == "web-0\n"
    assert await rig.run(container, "cat", "/data/secret", "/one") == "wordswords"
    await rig.run(container, "touch", "/data/new", "/of-node/new")
    assert (tmp_path / "data/new").stat().st_uid == 0
    await rig.run(container, "sh", "-c", "echo new >/etc/passwd; touch /file /dev/shm/file")
    assert (rig.bundle(container) / "upper/file").stat().st_uid == 65536 * 7
    assert (await rig.run(container, "ls", "-ln", "/bin/busybox")).split()[2] == "0"


async def test_a_container_whose_volume_cannot_belong_to_others_leaves_nothing(rig):
    """The rig checks at its end that the folder is gone."""
    if not rig.machine.is_root:
        pytest.skip("only root can give a pod users")
    with pytest.raises(RuntimeServiceError, match="failed to create an ID-mapped mount"):
        await rig.container(await rig.sandbox(linux=POD), mounts=(Mount("/of-node", "/proc"),))
