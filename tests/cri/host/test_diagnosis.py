"""Hosts that lack something, imitated in namespaces of the test: each is refused with the reason and the remedy."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from kube.cri.host import cgroups, user_namespace
from kube.cri.host.finding import UnsupportedHostError
from kube.cri.host.user_namespace import diagnose_userns_error
from tests.cri.gate import refuse
from tests.cri.images.building import Built, entry, layer
from tests.cri.images.test_archive import docker_archive

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has namespaces")

EXAMINE = """
import asyncio, json, sys
from kube.cri.runtimes import check_runtime
print(json.dumps(asyncio.run(check_runtime(sys.argv[1]))))
"""
ON_OVERLAY = """
mkdir lower upper work merged
mount -t overlay overlay -o lowerdir=lower,upperdir=upper,workdir=work merged
export TMPDIR=$PWD/merged
"""
"""As the root folder of a container."""
OLD_NSENTER = """#!/bin/sh
case "$*" in *--wdns*) echo "nsenter: unrecognized option '--wdns'" >&2; exit 1 ;; esac
exec {nsenter} "$@"
"""


@pytest.fixture
def after(real_node, tmp_path):
    """Runs Python with these arguments after a script has changed the host, and returns its output."""
    if os.geteuid() != 0:
        pytest.skip("only root can imitate other hosts")
    for program in ("conmon", "crun", "nft"):
        shutil.which(program) or refuse(f"{program} is not installed")

    def run(script, *arguments):
        command = ("unshare", "--mount", "sh", "-ec", f'{script}\n$before "$@"', "sh", sys.executable)
        return subprocess.check_output([*command, *arguments], cwd=tmp_path, text=True)

    return run


def examined(after, script, runtime="oci"):
    works, finding = json.loads(after(script, "-c", EXAMINE, runtime))
    return works, *finding


@pytest.mark.parametrize(
    ("script", "reason", "remedy"),
    [
        ("before='setpriv --bounding-set -net_bind_service'", "CAP_NET_BIND_SERVICE", "--privileged"),
        ("before='setpriv --bounding-set -sys_admin'", "lacks the capability CAP_SYS_ADMIN", "--privileged"),
        ("mount -t tmpfs empty /sys/fs/cgroup", "lacks the controllers cpu, memory", "cgroup_enable"),
        (
            "findmnt -nlo TARGET -t cgroup,cgroup2 | xargs -n1 mount -o remount,bind,ro",
            "root can't create cgroups",
            "ordinary user",
        ),
        ("before='unshare --map-root-user'", "no other users than root", "--map-auto"),
        (ON_OVERLAY, "whose file system is overlay", "TMPDIR"),
    ],
    ids=["no-low-ports", "unprivileged", "no-cgroups", "read-only-cgroups", "one-user", "overlay"],
)
def test_an_unsuitable_host_is_rejected_with_a_reason_and_a_remedy(after, script, reason, remedy):
    works, text, advice, _ = examined(after, script)
    assert not works
    assert reason in text
    assert remedy in advice


def test_an_image_that_removes_a_file_names_the_unfit_folder(after, tmp_path):
    image = Built(layer(entry(".wh.gone")), layer(entry(".wh.gone")), compress=bytes)
    docker_archive(tmp_path / "saved.tar", image, "app:1")
    script = f'{ON_OVERLAY}\nKUBE_IMAGE_DIR=merged "$@" 2>&1 || exit 0'
    assert "whose file system is overlay" in after(script, "-m", "kube", "image", "import", "saved.tar")


def test_containerd_needs_a_busybox_without_libraries(after):
    pytest.importorskip("grpc")
    _, text, *_ = examined(after, "cp /bin/sh busybox; PATH=$PWD:$PATH", "containerd")
    assert "a static busybox" in text


def test_programs_need_no_disk_for_what_they_write(after):
    assert examined(after, ON_OVERLAY, "process")[0]


def test_root_needs_no_options_that_util_linux_2_37_lacks(after, tmp_path):
    (tmp_path / "nsenter").write_text(OLD_NSENTER.format(nsenter=shutil.which("nsenter")))
    (tmp_path / "nsenter").chmod(0o755)
    assert examined(after, "PATH=$PWD:$PATH")[0]


def test_the_doctor_names_the_command_and_auto_takes_what_has_run_a_container(after):
    pytest.importorskip("grpc")
    for program in ("containerd", "apt-get"):
        shutil.which(program) or refuse(f"{program} is not installed")
    without = "mount --bind /dev/null $(command -v conmon)"
    found = json.loads(after(without, "-m", "kube", "doctor", "-o", "json"))
    assert found["runtimes"][1] == {
        "name": "oci",
        "works": False,
        "found": "this host lacks conmon",
        "remedy": "Install what is missing",
        "command": "apt-get install conmon",
    }
    assert found["auto"]["name"] == "containerd"
    broken = "mount --bind /bin/false $(command -v crun)"
    printed = after(f"{without}; {broken}", "-m", "kube", "doctor")
    assert "Install what is missing:\n              apt-get install conmon\n" in printed
    assert "containerd  does not work: " in printed
    assert printed.endswith("auto        chooses simulated\n")


@pytest.fixture
def user(monkeypatch, tmp_path):
    """An ordinary user with newuidmap. The kernel's settings and the ranges of IDs are files in this folder."""
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(user_namespace, "_find_user_name", lambda: "ada")
    monkeypatch.setattr(user_namespace, "find_missing_programs", lambda _: [])
    monkeypatch.setattr(user_namespace, "_SETTINGS", tmp_path)
    monkeypatch.setattr(user_namespace, "_SUBID_FILES", (tmp_path / "subuid", tmp_path / "subgid"))
    (tmp_path / "kernel").mkdir()
    return tmp_path


@pytest.mark.parametrize(
    "message",
    [
        "unshare: write failed /proc/self/uid_map: Operation not permitted",
        "[Errno 1] Operation not permitted: 'fs'",
    ],
)
def test_ubuntus_limit_on_user_namespaces(user, message):
    (user / "kernel/apparmor_restrict_unprivileged_userns").write_text("1\n")
    assert (
        diagnose_userns_error(message).command == "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0"
    )
    assert diagnose_userns_error("unexpected end of data") is None


def test_an_ordinary_user_needs_a_newer_util_linux(user):
    finding = diagnose_userns_error("Try 'unshare --help' for more information.")
    assert "util-linux 2.38" in finding.text
    assert finding.command.startswith("sudo ")


def test_a_user_without_subordinate_ids_gets_a_free_range(user):
    (user / "subuid").write_text("bob:100000:65536\n")
    finding = diagnose_userns_error('unshare: no line matching user "ada" in /etc/subuid')
    assert finding.command == "sudo usermod --add-subuids 165536-231071 --add-subgids 165536-231071 ada"


@pytest.mark.parametrize("cause", ["Operation not permitted", "No space left on device"])
def test_a_host_that_denies_namespaces_is_not_advised_to_add_subordinate_ids(user, cause):
    finding = diagnose_userns_error(f"unshare: unshare failed: {cause}")
    assert "does not let you create a user namespace" in finding.text


def test_the_cgroup_of_a_container_is_refused_while_it_has_processes(tmp_path, monkeypatch):
    monkeypatch.setattr(cgroups, "ROOT", tmp_path)
    (tmp_path / "cgroup.controllers").write_text("cpu memory pids\n")
    (tmp_path / "cgroup.procs").write_text("1\n")
    cgroups.require_cgroup_controllers()  # the machine's own root may have processes
    (tmp_path / "cgroup.type").write_text("domain\n")
    with pytest.raises(UnsupportedHostError, match="the cgroup of this container has processes"):
        cgroups.require_cgroup_controllers()
    (tmp_path / "cgroup.procs").write_text("")
    cgroups.require_cgroup_controllers()
