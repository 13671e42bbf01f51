"""What ``kube simulate`` prints and writes can be passed on, whichever way a Secret has got in."""

import csv
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from kube import Snapshot
from kube.cli.simulate.command import simulate
from tests.apiserver.test_secrecy import CANARY
from tests.cli.test_commands import kube
from tests.cli.test_secrets import POD_SPEC, SCRIPT, SECRET, leaks
from tests.platforms.home import home_variables
from tests.scenarios.objects import workload, write
from tests.scenarios.questions import dumps

pytestmark = pytest.mark.long

PLAIN = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "held"}, "stringData": {"a": CANARY}}
INVALID = {**PLAIN, "stringData": {"a/b": CANARY}}
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "a", "annotations": SCRIPT},
    "spec": {**POD_SPEC, "restartPolicy": "Always"},
}
"""It prints the value and crashes, so the causes of its gap quote its log."""
DUMPED = [
    dumps.node("a1", "a"),
    dumps.stored("v1", "Secret", "held", data=SECRET["data"]),
    *dumps.deployment("web", ["a1"], volumes=POD_SPEC["volumes"]),
]


def manifest(given: Any) -> dict[str, Any]:
    return {"workloads": [{"name": "secret", "manifest": given}, {"name": "a", "manifest": POD}]}


WAYS_IN: dict[str, dict[str, Any]] = {
    "inline": manifest(SECRET),
    "inline-list": manifest([PLAIN]),
    "inline-kind-list": manifest({"apiVersion": "v1", "kind": "List", "items": [PLAIN]}),
    "copies": {"workloads": [{"name": "a", "arrivals": {"burst": 2}, "manifest": [PLAIN, POD]}]},
    "file": manifest("secrets/held.json"),
    "directory": manifest("secrets"),
    "step": {"steps": [{"at": 0, "apply": [SECRET, POD]}]},
    "step-file": {"steps": [{"at": 0, "apply": "secrets/held.json"}, {"at": 1, "apply": POD}]},
    "step-refused": {
        **manifest(PLAIN),
        "steps": [{"at": 1, "apply": {**SECRET, "type": "other", "data": {"a/b": SECRET["data"]["a"]}}}],
    },
    "dump": {"from": "dump.json", "workloads": [{"name": "a", "manifest": POD}]},
    "snapshot": {"from": "snapshot", "workloads": [{"name": "a", "manifest": POD}]},
}
"""Maps each way for a Secret to get into a scenario to the fields of such a scenario."""
SCENARIOS = [f"{name}.yaml" for name in WAYS_IN]
WAYS_OUT: dict[str, tuple[int, list[str]]] = {
    "--report": (0, [*SCENARIOS, "--report=out/report.html"]),
    "--output json": (0, [*SCENARIOS, "-o", "json"]),
    "--output csv": (0, [*SCENARIOS, "-o", "csv", "--log-level=debug"]),
    "--survive": (1, ["--from=dump.json", "--survive", "--write-scenario=out", "-o", "json"]),
    "--fewest-nodes": (3, ["--from=dump.json", "--fewest-nodes", "--write-scenario=out"]),
    "--fit": (3, ["--from=dump.json", "--fit=new.yaml", "--write-scenario=out"]),
    "an invalid Secret": (1, ["invalid.yaml"]),
    "a syntax error": (1, ["broken.yaml"]),
}
"""Maps each kind of output to the exit status and the arguments of a command that gives it."""
WITHOUT_OUTPUT_OF_THEIR_OWN = {
    *(
        "--scheduler-config",
        "--seed",
        "--real-time",
        "--scheduler-kubeconfig",
        "--min-ready",
        "--from",
        "--context",
    ),
    *("--accept", "--log-level", "--write-scenario"),
    *("--kubeconfig", "--save-dump"),  # test_what_if.py shows that they read no Secret
}


def test_every_flag_and_format_is_covered() -> None:
    options = {each.opts[0]: each for each in simulate.params if each.opts[0].startswith("--")}
    formats = {f"--output {each}" for each in options.pop("--output").type.choices if each != "text"}
    assert {*options, *formats} - WITHOUT_OUTPUT_OF_THEIR_OWN <= WAYS_OUT.keys()


@pytest.mark.parametrize("way_out", WAYS_OUT)
def test_no_output_has_the_value_of_a_secret(way_out: str, tmp_path: Path) -> None:
    for name in ("secrets", "out"):
        (tmp_path / name).mkdir()
    (tmp_path / "secrets/held.json").write_text(json.dumps(SECRET))
    (tmp_path / "new.yaml").write_text(
        yaml.safe_dump_all([SECRET, {**PLAIN, "metadata": {"name": "b"}}, workload("new")])
    )
    Snapshot.load(dumps.write_dump(tmp_path, DUMPED)).save(tmp_path / "snapshot")
    for name, fields in {**WAYS_IN, "invalid": manifest(INVALID)}.items():
        (tmp_path / f"{name}.yaml").write_text(
            yaml.safe_dump({"duration": "15s", "nodes": [{"count": 1}], **fields})
        )
    (tmp_path / "broken.yaml").write_text(
        f"workloads:\n- manifest: {{kind: Secret, stringData: {{a: {CANARY}: ]\n"
    )
    status, arguments = WAYS_OUT[way_out]
    done = subprocess.run(
        [sys.executable, "-m", "kube", "simulate", *arguments],
        cwd=tmp_path,
        env={**os.environ, **home_variables(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == status, done.stderr
    assert not leaks(
        "\n".join([done.stdout, done.stderr, *(each.read_text() for each in (tmp_path / "out").iterdir())])
    )


def test_no_csv_cell_starts_a_formula(tmp_path: Path) -> None:
    owned = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "a", **dumps.owned_by("=1+1", "a", "example.com/v1")},
        "spec": POD_SPEC,
    }
    path = write(tmp_path, steps=[{"at": 0, "apply": owned}], duration="5s").rename(
        tmp_path / "+2 nodes.yaml"
    )
    (row,) = csv.DictReader(kube("simulate", str(path), "-o", "csv", home=tmp_path).stdout.splitlines())
    assert (row["scenario"], row["workload"]) == ("'+2 nodes", "'=1+1/a")
