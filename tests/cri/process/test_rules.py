"""What the host decides about a container of the runtime ``process``, and what the pod decides."""

import site
import sys

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.cri.interface import ContainerConfig, Mount, RuntimeServiceError
from kube.cri.oci.host_files import find_disk_mount_points
from kube.cri.process.containers import build_program_config
from kube.cri.programs.references import is_host_program_image
from kube.cri.programs.rule_syntax import parse_rule_shorthand
from kube.cri.programs.rules import ImageRule, find_image_rule

MOUNTS = """\
21 1 259:2 / / rw shared:1 - ext4 /dev/nvme0n1p2 rw
22 21 0:5 / /dev rw - devtmpfs udev rw
23 21 259:3 / /srv rw - xfs /dev/nvme0n1p3 rw
24 23 0:44 / /srv/films rw - nfs4 server:/films rw
25 21 0:30 / /tmp rw - tmpfs tmpfs rw
26 21 259:1 / /boot/efi rw - vfat /dev/nvme0n1p1 rw
27 21 7:1 / /snap/core/1 ro - squashfs /dev/loop1 ro
28 21 0:45 / /mnt/with\\040space rw - 9p share rw
29 21 0:46 / /var/lib/docker/overlay2/1/merged rw - overlay overlay rw
"""


async def answer(pod):
    return 0


def test_a_pod_names_only_programs_that_a_rule_allows():
    rules = [
        ImageRule(image="*", command="other"),
        ImageRule(image="host:///usr/bin/*"),
        ImageRule(image=f"python://{__name__}:answer"),
    ]
    found = find_image_rule(rules, "host:///usr/bin/date")
    assert found is not None
    assert found.argv == ["/usr/bin/date"]
    found = find_image_rule(rules, f"python://{__name__}:answer")
    assert found is not None
    assert found.run is answer
    for image in ("host:///bin/date", "host:///usr/bin/../../bin/date", f"python://{__name__}:other"):
        assert find_image_rule(rules, image) is None or not is_host_program_image(image)
    assert find_image_rule([], "host:///usr/bin/date") is None


def test_a_missing_coroutine_is_reported():
    with pytest.raises(RuntimeServiceError, match="failed to resolve reference"):
        find_image_rule([ImageRule(image="python://*")], "python://absent:main")


@pytest.mark.parametrize(
    ("image", "is_readable"),
    [
        ("host:///bin/date", True),
        ("host://date", True),
        ("host://", False),
        ("host:///usr/bin/../sbin/reboot", False),
        ("python://shop.app:serve", True),
        ("python://shop.app", False),
        ("python://:serve", False),
        ("nginx:1.27", False),
    ],
)
def test_program_references_are_parsed(image, is_readable):
    assert is_host_program_image(image) is is_readable


def test_rules_of_the_command_line():
    assert parse_rule_shorthand("host:///bin/*") == ImageRule(image="host:///bin/*")
    with pytest.raises(ValueError, match="already names a program"):
        ImageRule(image="host:///bin/date", command="date")


def test_a_pod_decides_about_arguments_but_not_about_the_program():
    config = ContainerConfig(
        name="c",
        image="hook",
        image_ref="hook",
        command=("/manager", "--cert=/usr/bin/kube-test/tls.crt"),
        args=("-v",),
        envs=(("CONFIG", "/usr/bin/kube-test/config"),),
        mounts=(Mount("/usr/bin/kube-test", "/node/volume"), Mount("/etc/hosts", "/node/hosts")),
    )
    rule = ImageRule(image="hook", command="python hook.py", environment={"LEVEL": "debug"})
    given = build_program_config(config, rule, {"PATH": "/bin", "CONFIG": "none"}, "/work")
    assert given.command == ("python", "hook.py", "--cert=/node/volume/tls.crt", "-v")
    assert (given.args, given.working_dir) == ((), "/work")
    assert dict(given.envs) == {
        "HOME": "/run/home",
        "PATH": "/bin",
        "PYTHONUSERBASE": site.getuserbase(),
        "CONFIG": "/node/volume/config",
        "LEVEL": "debug",
    }
    assert [mount.container_path for mount in given.mounts] == ["/node/volume", "/etc/hosts"]


def test_containers_see_the_disks_of_the_host():
    assert find_disk_mount_points(MOUNTS) == ("/srv", "/mnt/with space")
