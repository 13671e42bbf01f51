"""Containers in the terms of the OCI runtime specification."""

import pytest

from kube.cri.images.image_root import ImageConfig
from kube.cri.interface import ContainerConfig, Mount, RuntimeServiceError
from kube.cri.linux import (
    Capability,
    LinuxContainerConfig,
    LinuxContainerResources,
    LinuxContainerSecurityContext,
    LinuxContainerUser,
    SupplementalGroupsPolicy,
)
from kube.cri.oci.spec import (
    CAPABILITIES,
    OciSpecNodeInputs,
    build_resources_spec,
    build_runtime_spec,
    compute_container_capabilities,
    resolve_stop_signal,
)
from kube.cri.oci.users import resolve_container_user

IMAGE = ImageConfig(entrypoint=("run",), cmd=("fast",), env=("A=1", "B=2"), working_dir="/srv")
PLACE = OciSpecNodeInputs(hostname="web-0", rootfs="rootfs", namespaces={}, cgroup="/pod/c")
PASSWD = "root:x:0:0::/:/bin/sh\nweb:x:1000:1001::/:/bin/sh\nbroken\n"
GROUP = "root:x:0:\nweb:x:1001:\nmore:x:50:root,web\n"


def spec(image=IMAGE, place=PLACE, context=None, **fields):
    linux = LinuxContainerConfig(security_context=context or LinuxContainerSecurityContext())
    config = ContainerConfig(name="c", image="i", image_ref="i", linux=linux, **fields)
    return build_runtime_spec(config, image, LinuxContainerUser(0, 0), place)


@pytest.mark.parametrize(
    ("command", "args", "expected"),
    [
        ((), (), ["run", "fast"]),
        ((), ("slow",), ["run", "slow"]),
        (("walk",), (), ["walk"]),
        (("walk",), ("slow",), ["walk", "slow"]),
    ],
)
def test_the_command_replaces_all_of_the_images_and_arguments_only_its_own(command, args, expected):
    assert spec(command=command, args=args)["process"]["args"] == expected


@pytest.mark.parametrize(
    ("given", "sent"),
    [
        ("", "SIGTERM"),
        ("quit", "QUIT"),
        ("9", "9"),
        ("SIGRTMIN+3", "37"),
        ("RTMAX-1", "63"),
        ("SIGRTMIN", "34"),
    ],
)
def test_real_time_stop_signals_become_numbers(given, sent):
    assert resolve_stop_signal(ContainerConfig("c", "i", "i"), ImageConfig(stop_signal=given)) == sent


def test_a_container_without_a_command_is_refused():
    with pytest.raises(RuntimeServiceError, match="no command specified"):
        spec(ImageConfig())


def test_variables_of_the_container_win_over_those_of_the_image():
    environment = spec(envs=(("B", "3"),))["process"]["env"]
    assert [each for each in environment if not each.startswith("PATH")] == ["HOSTNAME=web-0", "A=1", "B=3"]


@pytest.mark.parametrize(
    ("context", "has", "lacks"),
    [
        (LinuxContainerSecurityContext(), {"CAP_CHOWN"}, {"CAP_SYS_ADMIN"}),
        (LinuxContainerSecurityContext(privileged=True), set(CAPABILITIES), set()),
        (
            LinuxContainerSecurityContext(capabilities=Capability(("SYS_TIME",), ("ALL",))),
            {"CAP_SYS_TIME"},
            {"CAP_CHOWN"},
        ),
        (
            LinuxContainerSecurityContext(capabilities=Capability(("ALL",), ("CHOWN",))),
            {"CAP_SYS_TIME"},
            {"CAP_CHOWN"},
        ),
    ],
    ids=["default", "privileged", "only one", "all but one"],
)
def test_capabilities_are_added_and_dropped(context, has, lacks):
    config = ContainerConfig("c", "i", "i", linux=LinuxContainerConfig(security_context=context))
    names = set(compute_container_capabilities(config, CAPABILITIES))
    assert has <= names
    assert not lacks & names


def test_mounts_of_the_container_replace_the_usual_ones_and_outer_folders_come_first():
    mounts = (Mount("/a/b", "/x"), Mount("/a", "/y", readonly=True), Mount("/dev", "/dev"))
    listed = {each["destination"]: each for each in spec(mounts=mounts)["mounts"]}
    assert list(listed) == ["/proc", "/sys", "/sys/fs/cgroup", "/a", "/dev", "/a/b"]
    assert listed["/a"]["options"] == ["rbind", "rprivate", "ro"]


def test_resource_limits_are_set_in_the_spec():
    limits = LinuxContainerResources(cpu_shares=2, memory_limit_in_bytes=5, unified={"memory.high": "4"})
    assert build_resources_spec(limits) == {
        "cpu": {"shares": 2},
        "memory": {"limit": 5, "swap": 5},
        "unified": {"memory.high": "4"},
    }
    assert build_resources_spec(LinuxContainerResources()) == {}


@pytest.mark.parametrize(
    ("context", "image_user", "expected"),
    [
        ({}, "", (0, 0, (0, 50))),
        ({}, "web", (1000, 1001, (50, 1001))),
        ({}, "web:more", (1000, 50, (50,))),
        ({}, "7:8", (7, 8, (8,))),
        ({"run_as_user": 1000}, "root:more", (1000, 1001, (50, 1001))),
        ({"run_as_user": 9, "run_as_group": 5, "supplemental_groups": (6,)}, "", (9, 5, (5, 6))),
        ({"run_as_username": "web"}, "", (1000, 1001, (50, 1001))),
        ({"supplemental_groups_policy": SupplementalGroupsPolicy.STRICT}, "web", (1000, 1001, (1001,))),
    ],
)
def test_users_and_groups_are_resolved(context, image_user, expected):
    user = resolve_container_user(LinuxContainerSecurityContext(**context), image_user, PASSWD, GROUP)
    assert (user.uid, user.gid, user.supplemental_groups) == expected


@pytest.mark.parametrize(("name", "part"), [("4294967296", "uid"), ("web:4294967296", "gid")])
def test_a_number_that_would_wrap_around_to_root_is_refused(name, part):
    with pytest.raises(RuntimeServiceError, match=f"invalid USER value .*: {part} out of range"):
        resolve_container_user(LinuxContainerSecurityContext(), name, PASSWD, GROUP)


@pytest.mark.parametrize("name", ["absent", "web:absent"])
def test_a_user_or_group_that_the_image_lacks_is_refused(name):
    with pytest.raises(RuntimeServiceError, match=r"the image has no (user|group) absent"):
        resolve_container_user(LinuxContainerSecurityContext(), name, PASSWD, GROUP)
