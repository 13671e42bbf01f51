"""The node's main tests on cgroup v2, in a virtual machine. CONTRIBUTING.md says how to run them."""

import json
import shlex
import subprocess
import sys

import pytest

from tests.cri.host.guest import REPOSITORY, USER, booted

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

RUNTIME, NODE = "tests/cri/oci/test_runtime.py", "tests/actors/node/container_node"
POD = f"{RUNTIME}::test_a_container_sees_its_pod_and_its_image"
ENGINES = f"{RUNTIME}::test_a_runtime_class_chooses_the_engine"
SHARING = f"{RUNTIME}::test_containers_share_what_the_pod_says"
LIMITS = f"{RUNTIME}::test_limits_hold_and_their_breach_is_reported"
DEVICES = "tests/cri/oci/test_security.py::test_a_container_uses_its_devices_and_no_others"
RESIZE = f"{NODE}/test_changes.py::test_a_pod_may_get_less_than_its_earlier_containers_had"
STATS = f"{NODE}/test_stats.py::test_a_real_node_serves_its_stats_summary"
NAMES = f"{NODE}/test_names.py::test_a_pod_resolves_the_name_of_a_service"
OF_ROOT = {False: (POD, ENGINES, SHARING, LIMITS, RESIZE, STATS), True: (POD, LIMITS, DEVICES, RESIZE)}
OF_USERS = {False: (POD, ENGINES, SHARING, NAMES), True: (POD, ENGINES)}
"""By whether the guest has systemd. That changes only cgroups and the propagation of mounts, and so needs fewer tests."""
PYTHON = shlex.quote(sys.executable)
PYTEST = f"PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 {PYTHON} -m pytest -q --tb=short -p asyncio -p timeout -p no:cacheprovider"
DOCTOR = f"{PYTHON} -m kube doctor -o json"
AS_USER = f"setpriv --reuid {USER} --regid {USER} --clear-groups"
GROUPS = "grep -r '' /sys/fs/cgroup --include cgroup.subtree_control --include cgroup.type | sort"
IN_A_CONTAINER = """
echo +cpu +memory +pids >/sys/fs/cgroup/cgroup.subtree_control
group=$(mktemp -d /sys/fs/cgroup/container.XXXX)
chown -R {owner} "$group"
echo $$ >"$group/cgroup.procs"
exec {become} unshare {options} --cgroup --mount sh -ec '
mount -t tmpfs covered /sys/fs/cgroup
mount -t cgroup2 cgroup /sys/fs/cgroup
eval "$0"' {script}
"""
"""As ``docker run --privileged`` does it: the root of the cgroups is a group of the host, with the container's processes."""
FOLLOWING_THE_DOCTOR = f"""
{GROUPS} >$HOME/before
{DOCTOR} | tee $HOME/found
{GROUPS} | diff $HOME/before -
sh -c "$({PYTHON} -S -c 'import json; print(json.loads(input())["runtimes"][1]["command"])' <$HOME/found)"
{GROUPS} >$HOME/before
{DOCTOR}
{GROUPS} | diff $HOME/before -
"""


@pytest.fixture(scope="module", params=[False, True], ids=["without-systemd", "with-systemd"])
def systemd(request):
    return request.param


@pytest.fixture(scope="module")
def guest(systemd, tmp_path_factory):
    # The guest can't store bytecode, and would take minutes to compile the modules. A run on the host stores it.
    subprocess.run([sys.executable, "-m", "kube", "doctor"], check=True)
    subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--co", *OF_ROOT[systemd]], cwd=REPOSITORY, check=True
    )
    subprocess.run([sys.executable, "-m", "pytest", "-q", NAMES], cwd=REPOSITORY, check=True)
    with booted(tmp_path_factory.mktemp("guest"), systemd=systemd) as made:
        yield made


def passed(guest, script):
    code, output = guest.run(script)
    assert code == 0, output
    return output


def working(output):
    return [each["name"] for each in json.loads(output)["runtimes"] if each["works"]]


def test_root_gets_cgroups_v2(guest, systemd):
    passed(guest, f"REQUIRE_NODE=root {PYTEST} {' '.join(OF_ROOT[systemd])}")


def test_an_ordinary_user_gets_cgroups_v2(guest, systemd):
    passed(guest, f"{AS_USER} env REQUIRE_NODE=rootless {PYTEST} {' '.join(OF_USERS[systemd])}")


def test_the_trials_leave_the_cgroups_as_they_were(guest):
    before = passed(guest, GROUPS)
    assert working(passed(guest, DOCTOR)) == ["simulated", "oci", "containerd", "process"]
    assert passed(guest, GROUPS) == before


@pytest.mark.parametrize("systemd", [False], ids=["without-systemd"], indirect=True)
@pytest.mark.parametrize(
    ("owner", "become", "options"),
    [(0, "", ""), (USER, AS_USER, "--map-root-user --map-auto")],
    ids=["privileged", "user-namespace"],
)
def test_a_container_is_refused_untouched_and_works_after_the_doctors_command(guest, owner, become, options):
    script = shlex.quote(f"export HOME=$(mktemp -d)\n{FOLLOWING_THE_DOCTOR}")
    output = passed(guest, IN_A_CONTAINER.format(owner=owner, become=become, options=options, script=script))
    refused, mended = output.splitlines()
    assert working(refused) == ["simulated"]
    assert "the cgroup of this container has processes" in refused
    assert {"oci", "process"} <= set(working(mended)), mended
