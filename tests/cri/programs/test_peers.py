"""Which of a process's variables and arguments lead to a Service."""

import pytest

from kube.cri.programs.peers import PeerDirectory, PeerFinder
from kube.cri.programs.processes.rewriting import PortAndPathRewriter

PORTS = {"db": 5432, "web": 80, "web.shop": 80, "redis": 6379}


def link_port(name, port):
    if PORTS.get(name) != port:
        raise LookupError("no such port")
    return "LOCAL", port + 1


@pytest.fixture
def peers():
    return PeerFinder(PeerDirectory(PORTS.__contains__, link_port, lambda _: "FIXED"))


@pytest.fixture
def rewriter(peers):
    """The pod's own ports have the same numbers as those of its peers."""
    return PortAndPathRewriter(PORTS.values(), lambda _: 1, {}, peers)


@pytest.mark.parametrize(
    ("name", "given", "expected"),
    [
        ("A", "http://web/a?next=http://web/", "http://LOCAL:81/a?next=http://web/"),
        ("A", "http://web.shop:80", "http://LOCAL:81"),
        ("A", "postgresql+asyncpg://db:db@db/db", "postgresql+asyncpg://db:db@LOCAL:5433/db"),
        ("A", "postgres://me:a,b@c@db/x", "postgres://me:a,b@c@LOCAL:5433/x"),
        ("A", "jdbc:postgresql://db:5432/x", "jdbc:postgresql://LOCAL:5433/x"),
        ("A", "redis://redis/0\n", "redis://LOCAL:6380/0\n"),
        ("A", "db:5432, example.com:1,redis:6379", "LOCAL:5433, example.com:1,LOCAL:6380"),
        ("DB_HOST", "db", "FIXED"),
        ("PGHOST", "db", "FIXED"),
    ],
)
def test_a_service_in_the_place_of_a_host_is_redirected(rewriter, peers, name, given, expected):
    assert rewriter.rewrite_environment({name: given}) == {name: expected}
    assert not peers.skipped


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        ("db", ""),
        ("host=db user=me", ""),
        ("see http://web/ for help", ""),
        ("redis:7", "no such port"),
        ("https://web/", "no such port"),
        ("s3://web/key", "the URL has no port"),
    ],
)
def test_another_mention_of_a_service_stays_and_is_reported(rewriter, peers, given, reason):
    assert rewriter.rewrite_environment({"A": given}) == {"A": given}
    assert peers.skipped == {"A": reason}


def test_other_values_stay_and_only_hosts_are_remembered(rewriter, peers):
    given = {"A": "http://web.dev/web", "B_HOST": "later", "C": "word", "D": "s3://bucket", "HOSTNAME": "web"}
    assert rewriter.rewrite_environment(given) == given
    assert (peers.unknown, peers.skipped) == ({"web.dev", "later"}, {})


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (["--url=http://web/?a=b", "db"], ["--url=http://LOCAL:81/?a=b", "db"]),
        (["psql", "-h", "db", "-U", "db"], ["psql", "-h", "FIXED", "-U", "db"]),
        (
            ["--a-port=80", "--a-host", "web", "--port", "80"],
            ["--a-port=80", "--a-host", "FIXED", "--port", "1"],
        ),
        (["wait -h web -p 80 && serve -p 80"], ["wait -h FIXED -p 80 && serve -p 1"]),
        (["wait -h web; serve -p 80"], ["wait -h FIXED; serve -p 1"]),
        (["-h ", " db"], ["-h ", " FIXED"]),
        (["--db-host=db", "web", "3"], ["--db-host=FIXED", "web", "3"]),
        (
            ["until nc -z db 5432; do wget 'web:80/a'; done"],
            ["until nc -z FIXED 5432; do wget 'LOCAL:81/a'; done"],
        ),
    ],
)
def test_arguments_are_redirected_word_by_word(rewriter, given, expected):
    assert rewriter.rewrite_arguments(given) == expected


@pytest.mark.parametrize("label", ["HOST", "HOSTNAME", "SERVER", "ADDR", "ADDRESS"])
def test_a_peers_port_stays_although_the_pod_has_the_same(rewriter, label):
    given = {"API_PORT": "80", f"API_{label}": "web", "HTTP_PORT": "80", "HTTP_SERVER": "gunicorn"}
    assert list(rewriter.rewrite_environment(given).values()) == ["80", "FIXED", "1", "gunicorn"]
