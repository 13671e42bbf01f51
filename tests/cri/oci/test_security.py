"""Devices and security profiles."""

import json

import pytest

from kube.cri.interface import ContainerConfig, Device, RuntimeServiceError
from kube.cri.linux import LinuxContainerConfig, LinuxContainerSecurityContext, ProfileType, SecurityProfile
from kube.cri.oci.devices import container_devices
from kube.cri.oci.profiles import apparmor_profile, resolve_seccomp_profile
from tests.platforms import needs

DEFAULT, UNCONFINED, LOCALHOST = (
    ProfileType.RUNTIME_DEFAULT,
    ProfileType.UNCONFINED,
    ProfileType.LOCALHOST,
)


def config(*devices, **context):
    linux = LinuxContainerConfig(security_context=LinuxContainerSecurityContext(**context))
    return ContainerConfig("c", "i", "i", devices=devices, linux=linux)


@needs.special_files
def test_a_device_has_its_path_in_the_container_and_the_access_to_it():
    ((device, access),) = container_devices(config(Device("/dev/nothing", "/dev/null", "r")))
    assert (device["path"], device["type"], device["major"], device["minor"]) == ("/dev/nothing", "c", 1, 3)
    assert access == "r"


@pytest.mark.parametrize(
    ("path", "why"), [("/dev/absent", "no such file or directory"), ("/etc/passwd", "not a device node")]
)
@needs.special_files
def test_a_path_that_is_no_device_is_rejected(path, why):
    with pytest.raises(RuntimeServiceError, match=f'^lookup device "{path}": {why}$'):
        container_devices(config(Device("/dev/x", path)))


@needs.namespaces
def test_privileged_containers_have_all_devices():
    paths = {device["path"] for device, _ in container_devices(config(privileged=True))}
    assert {"/dev/null", "/dev/random"} <= paths
    assert not [path for path in paths if path.startswith(("/dev/pts", "/dev/shm"))]


async def test_a_container_uses_its_devices_and_no_others(rig):
    if not rig.machine.is_root:
        pytest.skip("only root can limit the access to devices")
    container = await rig.container(await rig.sandbox(), devices=(Device("/dev/disk", "/dev/loop0", "r"),))
    assert (await rig.run(container, "ls", "-l", "/dev/disk")).startswith("b")
    await rig.run(container, "sh", "-c", ": </dev/disk")
    response = await rig.runtime.exec_sync(container, ("sh", "-c", ": >/dev/disk"), 20)
    assert b"Operation not permitted" in response.stderr


def test_seccomp_profiles_of_the_host(tmp_path):
    profile = {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": []}
    (tmp_path / "good").write_text(json.dumps(profile))
    (tmp_path / "bad").write_text("{")

    def load(type_, path="", **fields):
        context = LinuxContainerSecurityContext(seccomp=SecurityProfile(type_, path), **fields)
        return resolve_seccomp_profile(context, "x86_64", [])

    assert load(LOCALHOST, str(tmp_path / "good")) == profile
    assert load(UNCONFINED) is None
    assert load(DEFAULT)["defaultAction"] == "SCMP_ACT_ERRNO"
    assert load(DEFAULT, privileged=True) is None
    with pytest.raises(
        RuntimeServiceError, match=r"cannot load seccomp profile .*: no such file or directory"
    ):
        load(LOCALHOST, str(tmp_path / "absent"))
    with pytest.raises(RuntimeServiceError, match="decoding seccomp profile failed"):
        load(LOCALHOST, str(tmp_path / "bad"))


@pytest.mark.parametrize(
    ("wanted", "loaded", "result"),
    [
        (None, None, ""),
        (None, "docker-default", "docker-default"),
        (None, "other", ""),
        (SecurityProfile(UNCONFINED), "docker-default", ""),
        (SecurityProfile(DEFAULT), "docker-default", "docker-default"),
        (SecurityProfile(DEFAULT), "other", "apparmor profile not found cri-containerd.apparmor.d"),
        (SecurityProfile(DEFAULT), None, "apparmor is not supported"),
        (SecurityProfile(LOCALHOST, "other"), "other", "other"),
        (SecurityProfile(LOCALHOST, "other"), "docker-default", "apparmor profile not found other"),
    ],
)
def test_apparmor_profiles(tmp_path, wanted, loaded, result):
    if loaded is not None:
        (tmp_path / "profiles").write_text(f"{loaded} (enforce)\n/usr/bin/man (enforce)\n")
    context = LinuxContainerSecurityContext(apparmor=wanted)
    try:
        assert apparmor_profile(context, tmp_path / "profiles") == result
    except RuntimeServiceError as error:
        assert str(error) == result  # noqa: PT017  # half of the rows are errors
