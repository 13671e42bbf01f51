import pytest

from kube.cri.simulated.wait_loops import is_wait_loop, parse_wait_loop

NAMESPACE = "$(cat /var/run/secrets/kubernetes.io/serviceaccount/namespace)"


@pytest.mark.parametrize(
    ("script", "awaited"),
    [
        ("until nc -z db 5432; do echo waiting; sleep 1; done", [("db", 5432)]),
        (
            'while ! nc -zv -w 2 "$HOST" ${PORT:-81} >/dev/null 2>&1\ndo\n  echo "no; wait"\ndone',
            [("db", 81)],
        ),
        ("until nc -z a 1 && nc -z b.shop 2; do sleep 1; done; echo up", [("a", 1), ("b.shop", 2)]),
        (
            f"until nslookup db.{NAMESPACE}.svc.cluster.local; do sleep 2; done",
            [("db.shop.svc.cluster.local", 0)],
        ),
        ("until pg_isready -U shop -h db; do sleep 1; done", [("db", 5432)]),
        ("until redis-cli -p 7 -h cache ping | grep PONG; do sleep 1; done", [("cache", 7)]),
        ("until wget -qO- http://api/health; do sleep 1; done", [("api", 80)]),
        ("until curl -sf api:8080/health; do sleep 1; done", [("api", 8080)]),
        ("./wait-for-it.sh db:5432 -t 0", [("db", 5432)]),
    ],
)
def test_a_loop_names_the_services_that_it_waits_for(script, awaited):
    assert is_wait_loop(("sh", "-c", script))
    assert parse_wait_loop(("sh", "-c", script), "shop", {"HOST": "db"}) == awaited


@pytest.mark.parametrize(
    "script",
    [
        "until nc -z db 5432; do sleep 1; done; migrate",
        "until nc -z db 5432; do sleep 1; done; echo up >/data/state",
        "until nc -z db.example.com 5432; do sleep 1; done",
        "until curl -X POST http://api/register; do sleep 1; done",
        "until wget -O /data/model http://api/model; do sleep 1; done",
        "until redis-cli -h cache flushall; do sleep 1; done",
        "wait-for-it db:5432 -- migrate",
        "nc -z db 5432",
    ],
)
def test_a_command_that_does_more_than_wait_for_a_service_is_no_wait_loop(script):
    assert not is_wait_loop(("sh", "-c", script))
