"""Which of a process's variables and arguments lead to a Service."""

import pytest

from kube.cri.programs.peers import PeerDirectory, PeerRewriter

PORTS = {"db": 5432, "web": 80, "web.shop": 80, "redis": 6379}


def link_port(name, port):
    if PORTS.get(name) != port:
        raise LookupError("no such port")
    return "LOCAL", port + 1


@pytest.fixture
def rewriter():
    return PeerRewriter(PeerDirectory(PORTS.__contains__, link_port, lambda _: "FIXED"))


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
def test_a_service_in_the_place_of_a_host_is_redirected(rewriter, name, given, expected):
    assert rewriter.rewrite_environment({name: given}) == {name: expected}
    assert not rewriter.skipped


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
def test_another_mention_of_a_service_stays_and_is_reported(rewriter, given, reason):
    assert rewriter.rewrite_environment({"A": given}) == {"A": given}
    assert rewriter.skipped == {"A": reason}


def test_other_values_stay_and_only_hosts_are_remembered(rewriter):
    given = {"A": "http://web.dev/web", "B_HOST": "later", "C": "word", "D": "s3://bucket", "HOSTNAME": "web"}
    assert rewriter.rewrite_environment(given) == given
    assert (rewriter.unknown, rewriter.skipped) == ({"web.dev", "later"}, {})


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (["--url=http://web/?a=b", "db"], ["--url=http://LOCAL:81/?a=b", "db"]),
        (["psql", "-h", "db", "-U", "db"], ["psql", "-h", "FIXED", "-U", "db"]),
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
