"""With ``kube up --etcd-port``, etcdctl reads what the API server stores."""

import json
import subprocess
import sys
from pathlib import Path

from tests.e2e.harness import REPOSITORY, interrupt, kube, said
from tests.etcd.server.conftest import Etcdctl, etcdctl_binary
from tests.platforms.home import home_variables


async def test_etcdctl_sees_what_the_api_server_keeps(tmp_path: Path) -> None:
    process = kube(
        tmp_path,
        *("up", "--nodes", "0", "--replicas", "1", "--port", "0", "--etcd-port", "0", "--output", "json"),
        *("--kubeconfig", str(tmp_path / "config")),
    )
    try:
        facts = json.loads(said(process, r"^\{.*\}$")[0])
        etcdctl = Etcdctl(etcdctl_binary("3.5"), facts["etcd"])
        keys = (await etcdctl("get", "/registry", "--prefix", "--keys-only")).out.split()
        assert "/registry/namespaces/kube-system" in keys
        assert facts["etcd"] in (await etcdctl("member", "list")).out
    finally:
        assert interrupt(process) == 0


def test_etcd_port_is_refused_with_another_store(tmp_path: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "kube.cli.main", "up", "--etcd-port", "0", "--store", "etcd://127.0.0.1:1"],
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
        cwd=REPOSITORY,
        env=home_variables(tmp_path),
    )
    assert done.returncode == 2
    assert "--etcd-port is for a store in this process: with --store, use that etcd's own port" in done.stderr
