"""pgrep and its relatives find only a container's processes. Each test has its own PID namespace, with decoys."""

import json
import shutil
import subprocess
import sys

import pytest

from tests.platforms import needs

pytestmark = [pytest.mark.long, needs.namespaces]

PROGRAM = """
import asyncio, json, subprocess, sys
import kube

async def main():
    mounts, scripts = json.loads(sys.argv[1])
    decoy = subprocess.Popen(["sleep", "601"])
    containers = [
        {"name": name, "image": "web", "command": ["sh", "-c", f"sleep {seconds} & exec tail -f /dev/null"]}
        for name, seconds in (("main", 602), ("side", 603))
    ]
    results = {}
    async with kube.Cluster(runtime="simulated", host_images=["web"]) as cluster:
        for name in ("own", "shared"):
            spec = {"containers": containers, "automountServiceAccountToken": mounts, "terminationGracePeriodSeconds": 1}
            spec["shareProcessNamespace"] = name == "shared"
            await cluster.client.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
            await cluster.client.wait_for("pod", name, timeout=300)
        for pod, script in scripts:
            result = await cluster.client.exec(pod, ["sh"], stdin=script, container="main", check=False)
            results[script] = " ".join((result.stdout + result.stderr).split())
    print(json.dumps([results, decoy.poll()]))

asyncio.run(main())
"""
WAIT = "until test $(pgrep -cx sleep) -ge {}; do :; done; "
REFUSED = "can't be restricted to the pod's processes on a simulated node: use --runtime process"
TABLE = {
    ("own", WAIT.format(1) + "pgrep -a sleep | cut -d' ' -f2-"): "sleep 602",
    ("shared", WAIT.format(2) + "pgrep -a sleep | cut -d' ' -f3 | sort"): "602 603",
    ("own", "pgrep -of sleep | xargs ps -o args= -p"): "sleep 602",
    (
        "own",
        "test $(pidof sleep) = $(pgrep sleep) && test $(pidof -s sleep) = $(pgrep sleep) && echo same",
    ): "same",
    ("own", "pgrep -v sleep"): f"pgrep -v {REFUSED}",
    ("own", "pkill -f 2>/dev/null; pgrep -c sleep"): "1",
    ("own", "pkill -9 -f 'sleep 60[13]'; echo $?"): "1",
    ("own", "killall -u root sleep"): f"killall -u {REFUSED}",
    ("own", "killall -s CONT sleep python; echo $?"): "1 python: no process found",
    ("own", "pkill -KILL -e sleep | wc -l"): "1",
}
WITH_MOUNTS = {
    ("shared", "/usr/bin/pgrep -c sleep"): "2",
    ("shared", "env -i /usr/bin/pkill sleep 2>&1 | grep -o 'use --runtime process'"): "use --runtime process",
}


@pytest.mark.parametrize("mounts", [False, True])
def test_the_tools_find_no_other_process(real_node, mounts, tmp_path, monkeypatch):
    if not shutil.which("killall"):  # only its presence matters
        (tmp_path / "killall").symlink_to(shutil.which("false"))
        monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    table = TABLE | WITH_MOUNTS if mounts else TABLE
    namespace = "unshare", "--pid", "--fork", "--kill-child", "--mount-proc"
    command = *namespace, sys.executable, "-c", PROGRAM, json.dumps([mounts, list(table)])
    output = subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout
    assert json.loads(output) == [{script: result for (_, script), result in table.items()}, None]
