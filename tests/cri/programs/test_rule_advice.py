"""The report of a failed program names the field of its rule that gives it what it has missed."""

import sys

import pytest

from kube import Cluster, ImageRule
from kube.cri.interface import ContainerConfig
from kube.cri.programs.rule_advice import suggest_rule_fields
from tests.cri.programs.workloads import build_pod
from tests.store.waiting import until

pytestmark = pytest.mark.long
FIELDS = ["inheritEnvironment: [SHOP_MODE]", "inheritEnvironment: [HOME]", "writableMounts", "localhostPorts"]


@pytest.fixture
def fail(monkeypatch, caplog):
    """Returns a function that runs a line of Python, and returns the fields that the report of its failure names."""
    monkeypatch.setenv("SHOP_MODE", "prod")
    monkeypatch.setenv("SHOP_OWN", "shell")

    async def run(code, runtime, **fields):
        rule = {"command": [sys.executable, "-c", f"import os, socket; {code}"], **fields}
        pod = build_pod(spec={"restartPolicy": "Never"}, env=[{"name": "SHOP_OWN", "value": "pod"}])
        async with Cluster(programs={"web": rule}, manifests=pod, runtime=runtime):
            await until(lambda: "has exited with the code 1" in caplog.text, pause=0.05)
        return [each for each in FIELDS if each in caplog.text]

    return run


@pytest.mark.parametrize(
    ("code", "fields"),
    [
        ("os.environ['SHOP_MODE']", FIELDS[:1]),
        ("open(os.path.expanduser('~/.netrc'))", FIELDS[1:2]),
        ("exit('PATH, HOME, SHOP_OWN and UNKNOWN are wrong')", []),
    ],
)
async def test_the_failure_of_a_process_names_the_missing_field(fail, code, fields, caplog):
    assert await fail(code, "simulated") == fields
    assert caplog.text.count("inheritEnvironment") == len(fields)


@pytest.mark.parametrize(
    "line", ["FileNotFoundError: No usable temporary directory found", "attempt to write a readonly database"]
)
def test_an_error_that_hides_a_read_only_root_gets_the_remedy(line):
    rule, container = ImageRule(image="web", app="a:b"), ContainerConfig("main", "web", "")
    (advice,) = suggest_rule_fields(rule, container, line, is_isolated=False)
    assert "readOnlyRootFilesystem" in advice


@pytest.mark.parametrize(
    ("code", "field"),
    [
        ("os.environ['SHOP_MODE']", FIELDS[0]),
        ("open('/app/new', 'w')", FIELDS[2]),
        ("socket.socket().connect(('localhost', 5432))", FIELDS[3]),
    ],
)
async def test_the_failure_of_a_container_names_the_missing_field(real_node, fail, code, field, tmp_path):
    assert await fail(code, "process", mounts={"/app": tmp_path}) == [field]
