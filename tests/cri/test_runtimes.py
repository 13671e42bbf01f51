"""The choice of a runtime for each node."""

import os

import pytest

from kube.cli.flags import options
from kube.cli.up.command import up
from kube.cluster import config as cluster_config
from kube.cluster.config import ClusterConfig
from kube.cri import runtimes
from kube.cri.host.finding import HostCheckResult
from kube.cri.interface import RuntimeUnavailableError
from kube.cri.runtimes import AUTO, RuntimeCheckResult, RuntimeChoice, choose_runtime
from tests.platforms import needs


@pytest.fixture
def reasons(monkeypatch):
    """Why each runtime does not work here, as the host would say."""
    given = {"oci": "", "containerd": ""}

    async def examine(name, folder):
        return RuntimeCheckResult(
            not given[name], HostCheckResult(given[name], "Install it", "apt-get install it")
        )

    monkeypatch.setattr(runtimes, "check_runtime", examine)
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    return given


def test_the_command_and_the_configuration_offer_every_runtime():
    assert set(runtimes.NAMES) == set(cluster_config.RUNTIMES) == set(options.RUNTIMES)


@needs.namespaces
async def test_auto_takes_the_best_that_works_and_says_why(reasons, monkeypatch):
    assert await choose_runtime(AUTO) == RuntimeChoice("oci", "the best that works on this host")
    reasons["oci"] = "no crun"
    assert await choose_runtime(AUTO) == RuntimeChoice(
        "containerd", "oci does not work: no crun; the best that works on this host"
    )
    reasons["containerd"] = "no containerd"
    assert await choose_runtime(AUTO) == RuntimeChoice(
        "simulated",
        "oci does not work: no crun; containerd does not work: no containerd; kube doctor shows how to fix this",
    )
    with pytest.raises(
        RuntimeUnavailableError,
        match=r"the runtime oci does not work here: no crun. Install it: apt-get install it",
    ):
        await choose_runtime("oci")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    reasons["oci"] = ""
    name, reason = await choose_runtime(AUTO)
    assert name == "simulated"
    assert "no limits" in reason


def test_nodes_by_runtime():
    config = ClusterConfig(nodes={"oci": 1, "simulated": 2})
    assert [(node.node_name, node.runtime) for node in config.node_configs()] == [
        ("node-0", "oci"),
        ("node-1", "simulated"),
        ("node-2", "simulated"),
    ]
    assert [node.node_name for node in config.node_configs([4, 7, 9])] == ["node-4", "node-7", "node-9"]
    with pytest.raises(ValueError, match=r"runtime is one of simulated, .*, not 'docker'"):
        ClusterConfig(nodes={"docker": 1})
    with pytest.raises(ValueError, match="nodes is 0 or more, not -1"):
        ClusterConfig(nodes={"oci": -1})


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("many", "'many' is not a valid integer"),
        ("-1", "'-1' is not a valid integer"),
        ("oci=x", "'x' is not a valid integer"),
        ("docker=1", "'docker=1' is not RUNTIME=NUMBER"),
        ("oci=1,oci=2", "'oci=2' is not RUNTIME=NUMBER"),
    ],
)
def test_a_wrong_number_of_nodes_is_rejected(text, error):
    from click.testing import CliRunner

    result = CliRunner().invoke(up, ["--nodes", text])
    assert result.exit_code == 2
    assert error in result.output
