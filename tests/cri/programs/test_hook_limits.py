"""What the hook keeps a Python process from doing. The contract has the cases that a container can referee."""

import subprocess
import sys

import pytest

from kube import Cluster
from tests.cri.programs.test_policies import build_policy
from tests.cri.programs.workloads import build_pod

pytestmark = pytest.mark.long

SCRIPT = """
import os, signal, socket, sqlite3, subprocess, sys
for step in sys.argv[1:]:
    try:
        print(eval(step))
    except (OSError, sqlite3.Error) as error:
        print(type(error).__name__, "writableMounts" in str(error))
"""


def start_cluster(folder, **settings):
    (folder / "code").mkdir()
    (folder / "kept").mkdir()
    rule = {
        "command": [sys.executable, "-c", SCRIPT],
        "directory": folder / "code",
        "mounts": {"/kube-test-kept": folder / "kept"},
        "writable_mounts": ["/kube-test-kept"],
    }
    return Cluster(programs={"web": rule}, **settings)


async def run(cluster, name, *steps, **container):
    await cluster.client.apply(build_pod(name, args=steps, spec={"restartPolicy": "Never"}, **container))
    await cluster.client.wait_for("pod", name, "Succeeded", timeout=300)
    return (await cluster.client.logs(name)).splitlines()


async def test_a_container_reads_no_file_of_an_earlier_one_and_the_file_is_kept(tmp_path):
    create = "sqlite3.connect('db').execute('create table notes (text)').rowcount"
    async with start_cluster(tmp_path) as cluster:
        writes = [
            f"open({path!r}, 'w').write('a')" for path in ("state", "own", "edited", "/kube-test-kept/a")
        ]
        await run(cluster, "first", create, *writes, "open('log', 'a').write('a')")
        (tmp_path / "code/edited").write_text("by the user")
        assert await run(
            cluster,
            "second",
            create,
            "open('state').read()",
            "open('log', 'a').write('b')",
            "open('own', 'w').write('b') and open('own').read()",
            "open('edited').read()",
            "open('/kube-test-kept/a').read()",
        ) == ["OperationalError True", "PermissionError True", "1", "b", "by the user", "a"]
    assert (tmp_path / "code/state").read_text() == "a"


async def test_a_read_only_root_protects_the_users_files_and_databases(tmp_path):
    async with start_cluster(tmp_path) as cluster:
        (tmp_path / "code/db").touch()
        assert await run(
            cluster,
            "locked",
            "os.remove('db')",
            "os.mkdir('new')",
            "sqlite3.connect('db').execute('create table notes (text)')",
            "sqlite3.connect('db').execute('select 1').fetchone()",
            "open(os.devnull, 'w').write('a')",
            "open('/kube-test-kept/a', 'w').write('a')",
            securityContext={"readOnlyRootFilesystem": True},
        ) == ["OSError True", "OSError True", "OperationalError False", "(1,)", "1", "1"]


async def test_a_process_signals_its_own_daemon_but_no_process_of_the_user(tmp_path):
    wait = [sys.executable, "-c", "import time; time.sleep(600)"]
    with subprocess.Popen(wait) as decoy:  # noqa: ASYNC220  # it starts at once
        try:
            async with start_cluster(tmp_path) as cluster:
                assert await run(
                    cluster,
                    "killer",
                    f"os.kill({decoy.pid}, signal.SIGTERM)",
                    f"os.kill(subprocess.Popen({wait}, start_new_session=True).pid, signal.SIGTERM)",
                ) == ["ProcessLookupError False", "None"]
            assert decoy.poll() is None
        finally:
            decoy.kill()


async def test_an_egress_policy_covers_addresses_outside_of_the_cluster(tmp_path):
    """The steps only ask the node for a route, so no packet leaves the machine."""
    policy = build_policy("caller", egress=[{"to": [{"ipBlock": {"cidr": "192.0.2.0/28"}}]}])
    node = "sys.modules['_kube_hook.node'].NodeClient(os.environ['KUBE_HOOK'].split()[0])"
    async with start_cluster(tmp_path, manifests=policy) as cluster:
        steps = [f"{node}.route('192.0.2.{each}', 80)" for each in (1, 99)]
        assert await run(cluster, "caller", *steps) == ["('192.0.2.1', 80)", "ConnectionRefusedError False"]
