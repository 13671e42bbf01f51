"""Two replicas may use the libraries that most services have."""

import pytest

from tests.cri.programs.workloads import build_pod
from tests.simulation.patches.runs import simulate

pytestmark = pytest.mark.long


async def count(pod):
    import sqlalchemy
    import structlog

    engine = sqlalchemy.create_engine("sqlite://")
    with engine.connect() as connection:
        connection.execute(sqlalchemy.text("create table notes (text)"))
    engine.dispose()
    pod.log(structlog.wrap_logger(structlog.ReturnLogger(), processors=[lambda *_: "done"]).info("counted"))


@pytest.mark.parametrize("program", [count, f"{__file__}:count"], ids=["coroutine", "module"])
def test_two_replicas_use_sqlalchemy_and_structlog(program):
    async def check(kube_cluster):
        for name in "ab":
            await kube_cluster.client.wait_for("pod", name, "Succeeded")
            assert await kube_cluster.client.logs(name) == "done\n"

    pods = [build_pod(name, spec={"restartPolicy": "Never"}) for name in "ab"]
    simulate(check, programs={"web": program}, manifests=pods)
