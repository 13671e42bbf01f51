"""The ways in which psycopg names its server."""

import pytest

from kube import ImageRule
from tests.simulation.network.pods import add_pod
from tests.simulation.patches.runs import simulate

pytestmark = pytest.mark.long


def test_a_pod_is_reached_through_the_network_and_the_host_with_a_warning(postgres, monkeypatch):
    import psycopg

    async def test(kube_cluster):
        monkeypatch.setenv("PGHOST", await add_pod(kube_cluster, "db", image="db"))
        psycopg.connect().close()
        with psycopg.connect(autocommit=True) as connection:
            assert connection.execute("SELECT 1").fetchone() == (1,)
            await kube_cluster.client.delete("pod/db")
            await kube_cluster.client.wait_for_deletion("pod/db")
            with pytest.raises(psycopg.OperationalError):
                connection.execute("SELECT 1")
        psycopg.connect(f"postgresql://{postgres}").close()
        with pytest.raises(psycopg.OperationalError, match="No such file"):
            psycopg.connect(host="/absent")

    monkeypatch.setenv("PGUSER", "postgres")
    monkeypatch.setenv("PGPASSWORD", "example")
    with pytest.warns(RuntimeWarning, match="Postgres on the real host"):
        simulate(test, programs=[ImageRule(image="db", address=postgres)])
