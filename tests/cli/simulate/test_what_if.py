"""Expectations, CSV and questions, as a user calls them."""

import asyncio
import csv
import json
import subprocess
import sys
from pathlib import Path

import pytest

from kube import Cluster
from kube.client.kubeconfig import kubeconfig as files
from tests.cli.test_commands import kube
from tests.scenarios.objects import DUMP, workload, write
from tests.scenarios.questions.dumps import deployment, write_dump
from tests.scenarios.questions.test_omissions import HEALTHY, OPERATED
from tests.scenarios.test_origin import MONITOR, crd

pytestmark = pytest.mark.long


def test_a_failed_expectation_sets_the_exit_status_and_csv_has_each_pod(tmp_path: Path) -> None:
    path = write(tmp_path, workload("web", 3, cpu="3"), expect=[{"minReady": "100%"}], duration="10s")
    done = kube("simulate", str(path), "-o", "csv", home=tmp_path)
    assert done.returncode == 1
    assert "minReady 100% fails: fell to 66 %" in done.stderr
    rows = list(csv.DictReader(done.stdout.splitlines()))
    assert sorted(row["state"] for row in rows) == ["ready", "ready", "waiting for a node"]


async def test_a_live_cluster_gets_only_list_requests_and_keeps_its_secrets(tmp_path: Path) -> None:
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "login"},
        "stringData": {"key": "canary"},
    }
    web = workload("web", 2, cpu="10", volumes=[{"name": "login", "secret": {"secretName": "login"}}])
    async with Cluster(nodes=1, listen=("127.0.0.1", 0), test_bench=True) as cluster:
        owner = (await cluster.client.apply([crd("Monitor"), MONITOR, secret]))[1]
        reference = {
            "apiVersion": owner.api_version,
            "kind": "Monitor",
            "name": "web",
            "uid": owner.metadata.uid,
        }
        await cluster.client.create({**web, "metadata": {"name": "web", "ownerReferences": [reference]}})
        await cluster.client.wait_for("deployment", "web", lambda each: each.status.ready_replicas == 2)
        files.write(tmp_path / "kubeconfig", cluster.kubeconfig())
        before = len(cluster.requests)
        flags = ("--kubeconfig", str(tmp_path / "kubeconfig"), "--write-scenario", str(tmp_path / "asked"))
        done = await asyncio.to_thread(kube, "simulate", "--fit", "deploy/web", *flags, home=tmp_path)
        dump = tmp_path / "saved.json"
        saved = await asyncio.to_thread(kube, "simulate", "--save-dump", str(dump), *flags[:2], home=tmp_path)
        requests = list(cluster.requests)[before:]
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("1 more replica of deployment/web fits.")
    assert "nothing acts on the objects of these kinds: Monitor" in done.stdout
    assert {each.verb for each in requests} == {"list"}
    assert not {each.resource for each in requests} & {"secrets", "configmaps"}
    assert saved.returncode == 0, saved.stderr
    assert kube("simulate", "--from", str(dump), "--fewest-nodes", home=tmp_path).returncode == 0
    again = kube("simulate", str(tmp_path / "asked" / "fit.yaml"), "-o", "json", home=tmp_path)
    assert json.loads(again.stdout)["availability"][0]["ready"] == 3


@pytest.mark.parametrize(
    ("flags", "status", "message"),
    [
        ((), 2, "Name a scenario, or ask one of"),
        (("--survive",), 2, "needs either --from with a dump, or --kubeconfig"),
        (("s.yaml", "--from", str(DUMP)), 2, "--from is for a question"),
        (("--survive", "--from", str(DUMP), "--real-time"), 2, "--real-time is for scenarios"),
        (("--save-dump", "x", "--survive"), 2, "--save-dump takes only"),
        (("--survive", "--from", "absent"), 1, "absent: No such file"),
        (("--survive", "--from", str(DUMP), "--accept", "all"), 2, "all is not a reason: the choices are"),
        (("--fit", "absent.yaml", "--from", str(DUMP)), 1, "cannot read absent.yaml"),
        (("--fit", "deploy/ap", "--from", str(DUMP)), 1, "did you mean deployment/api?"),
    ],
)
def test_a_wrong_question_is_refused(
    flags: tuple[str, ...], status: int, message: str, tmp_path: Path
) -> None:
    done = kube("simulate", *flags, home=tmp_path)
    assert (done.returncode, done.stdout) == (status, "")
    assert message in done.stderr


def test_an_absent_owner_gives_status_3_until_it_is_accepted(tmp_path: Path) -> None:
    question = "simulate", "--fewest-nodes", "--from", str(write_dump(tmp_path, [*HEALTHY, OPERATED]))
    done = kube(*question, home=tmp_path)
    assert (done.returncode, done.stdout[:24]) == (3, "Not all could be checked")
    assert "add --accept absent-owner" in done.stdout
    assert kube(*question, "--accept", "absent-owner", home=tmp_path).returncode == 0


def test_an_invalid_manifest_for_fit_is_reported_by_its_own_name(tmp_path: Path) -> None:
    (path := tmp_path / "new.json").write_text(json.dumps(workload("New")))
    done = kube("simulate", "--from", str(DUMP), "--fit", str(path), home=tmp_path)
    assert done.stderr.startswith(f'Error: --fit: {path}: Deployment.apps "New" is invalid')


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces a limit on the address space")
def test_a_dump_that_loads_but_is_too_large_to_run_gets_a_message(tmp_path: Path) -> None:
    dump = write_dump(tmp_path, [*HEALTHY, *deployment("many", ["a1"] * 3000, 1)])
    program = """if True:
        import resource, kube.cli.main, kube.cli.simulate.questions, kube.snapshots.dump
        mapped = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
        resource.setrlimit(resource.RLIMIT_AS, (mapped + (170 << 20),) * 2)
        kube.cli.main.main()
    """
    command = [sys.executable, "-c", program, "simulate", "--fewest-nodes", "--from", dump]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith(f"Error: {dump} is too large for the memory")
