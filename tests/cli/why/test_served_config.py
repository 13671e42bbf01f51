"""What ``kube why`` learns about the scheduler of a running cluster."""

from contextlib import aclosing

import pytest

from kube import Cluster
from kube.client.http.transport import HTTPTransport
from kube.why.served_config import fetch_scheduler_config


class Own:
    name = "Own"

    def score(self, state, pod, node):
        return 7


def plugins(*names):
    return {"plugins": {"multiPoint": {"enabled": [{"name": name, "weight": 9} for name in names]}}}


async def ask(**settings):
    async with (
        Cluster(nodes=0, controllers=(), listen=("127.0.0.1", 0), **settings) as cluster,
        aclosing(HTTPTransport(cluster.kubeconfig().connection())) as transport,
    ):
        return await fetch_scheduler_config(transport.get_raw, print)


async def test_the_cluster_says_how_its_scheduler_is_configured(capsys: pytest.CaptureFixture[str]) -> None:
    config = {"profiles": [{"schedulerName": "mine", **plugins("NodeResourcesFit", "Own")}]}
    found = await ask(scheduler_config=config, scheduler_plugins={"Own": Own})
    assert found is not None
    assert [profile.scheduler_name for profile in found.profiles] == ["mine"]
    assert found.profiles[0].plugins["NodeResourcesFit"] == 9
    assert "Own" not in found.profiles[0].plugins
    assert capsys.readouterr().out.endswith("so they are left out: Own\n")


async def test_a_default_scheduler_needs_no_configuration() -> None:
    assert await ask() is None
