"""Starts a cluster with real containers, and shows what it leaves behind."""

import os
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.cri.gate import refuse
from tests.e2e.harness import READY, REPOSITORY, said

SCRIPT = "tests/e2e/real_cluster.py"
WATCH = """
cp /proc/self/mountinfo "$TMPDIR/mounts"
"$@"
status=$?
echo "processes:"
cat /proc/[0-9]*/comm
diff "$TMPDIR/mounts" /proc/self/mountinfo | grep '^[<>]' | grep -v '^< .*/pytest-of-'
rm "$TMPDIR/mounts"
exit $status
"""
"""Runs a command, and prints the processes that outlive it and the mounts that have changed.

The namespace begins with copies of other tests' mounts, and loses each when that test removes its mount point.
"""
ORDINARY = "65534"
"""The number of the user and the group ``nobody``, whom every Linux has."""
BECOME_USER = f"""
mount -t tmpfs -o mode=755 tmpfs /mnt
mkdir /mnt/python /mnt/code /mnt/site /mnt/user
mount --bind "$PYTHON" /mnt/python
mount --bind "$CODE" /mnt/code
mount --bind "$SITE" /mnt/site
mount --bind "$HOME" /mnt/user
chown -R {ORDINARY}:{ORDINARY} /mnt/user
echo {ORDINARY}:100000:65536 >/mnt/ids
mount --bind /mnt/ids /etc/subuid
mount --bind /mnt/ids /etc/subgid
export LD_LIBRARY_PATH=/mnt/python/lib HOME=/mnt/user TMPDIR=/mnt/user/tmp PYTHONPATH=/mnt/code:/mnt/site
exec setpriv --reuid {ORDINARY} --regid {ORDINARY} --clear-groups --inh-caps=-all "$@"
"""
"""Python and this repository may lie in folders of root's that other users can't enter."""


@contextmanager
def cluster(runtime: str, home: Path, *, as_root: bool = True) -> Iterator[subprocess.Popen[str]]:
    """Two nodes in a process of their own, which ``real_cluster`` describes. ``home`` gets the kubeconfig.

    The cluster has mount and process namespaces of its own, so that nothing else is taken for its remains.
    """
    if sys.platform != "linux" or os.geteuid() != 0:
        refuse("only root can watch what a cluster leaves")
    before = network()
    (home / "tmp").mkdir()
    own = ("unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child", "sh", "-ec")
    python = os.path.realpath(sys.executable)
    command = ["sh", "-c", WATCH, "sh", python, SCRIPT, runtime, str(home)]
    if not as_root:
        python = f"/mnt/python/{os.path.relpath(python, sys.base_prefix)}"
        command = ["sh", "-c", WATCH, "sh", python, SCRIPT, runtime, "/mnt/user"]
    process = subprocess.Popen(
        [*own, 'exec "$@"' if as_root else BECOME_USER, "sh", *command],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        cwd=REPOSITORY,
        env={
            **os.environ,
            "HOME": str(home),
            "TMPDIR": str(home / "tmp"),
            "PYTHONPATH": f"{REPOSITORY}:{sysconfig.get_path('purelib')}",
            "PYTHON": sys.base_prefix,
            "CODE": str(REPOSITORY),
            "SITE": sysconfig.get_path("purelib"),
        },
    )
    try:
        cgroups = said(process, "ready(.*)")[1].split()
        yield process
        printed, _ = process.communicate(timeout=READY)
        assert process.returncode == 0, printed
        assert printed.endswith("processes:\nsh\n"), f"something is left: {printed}"
        assert not [found for name in cgroups for found in Path("/sys/fs/cgroup").glob(f"*{name}")]
        assert not list((home / "tmp").iterdir())
        assert network() == before
    finally:
        process.kill()
        process.wait()


def network() -> list[str]:
    """What this host's own network consists of."""
    commands = ("ip address", "ip rule", "ip route show table all", "nft list ruleset")
    return [subprocess.check_output(command.split(), text=True) for command in commands]
