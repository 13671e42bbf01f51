"""Leases: granted by the log, expired by the leader's clock."""

import pytest

from kube.store.errors import LeaseExistsError, LeaseNotFoundError, LeaseTTLTooLargeError, StoreError
from kube.store.lease import MAX_TTL, REVOKE_RETRY, Lessor, minimum_lease_ttl
from tests.models import for_each_seed


class Now:
    def __init__(self) -> None:
        self.seconds = 100.0

    def __call__(self) -> float:
        return self.seconds


@pytest.fixture
def now() -> Now:
    return Now()


@pytest.fixture
def leader(now: Now) -> Lessor:
    lessor = Lessor(now, min_ttl=2)
    lessor.promote()
    return lessor


@pytest.mark.parametrize(
    ("lease", "ttl", "error"),
    [
        pytest.param(0, 10, LeaseNotFoundError, id="the id that means none"),
        pytest.param(7, MAX_TTL + 1, LeaseTTLTooLargeError, id="for too long"),
        pytest.param(1, 10, LeaseExistsError, id="twice"),
    ],
)
def test_invalid_grants_are_rejected(leader: Lessor, lease: int, ttl: int, error: type[StoreError]) -> None:
    leader.grant(1, 10)
    with pytest.raises(error):
        leader.grant(lease, ttl)


def test_many_leases_that_expire_at_once_come_in_batches(leader: Lessor, now: Now) -> None:
    for lease in range(1, 26):
        leader.grant(lease, 5)
    now.seconds += 5
    portions = [leader.collect_expired(10) for _ in range(4)]
    assert [len(portion) for portion in portions] == [10, 10, 5, 0]
    assert sorted(lease for portion in portions for lease in portion) == list(range(1, 26))


def test_revoking_gives_the_keys_in_order(leader: Lessor) -> None:
    leader.grant(1, 10)
    for key in (b"c", b"a", b"b"):
        leader.attach(1, key)
    leader.detach(1, b"b")
    assert leader.revoke(1) == [b"a", b"c"]
    with pytest.raises(LeaseNotFoundError):
        leader.revoke(1)


def test_leases_survive_a_snapshot_but_their_time_does_not(leader: Lessor, now: Now) -> None:
    leader.grant(7, 30)
    restored = Lessor(now)
    restored.restore(leader.snapshot())
    assert restored.ids() == (7,)
    assert restored.get(7).ttl == 30
    assert not restored.primary


@pytest.mark.parametrize(("election", "ttl"), [(0.2, 1), (1.0, 2), (1.4, 3), (5.0, 8)], ids=str)
def test_a_lease_covers_an_election(election: float, ttl: int) -> None:
    assert minimum_lease_ttl(election) == ttl


def test_leases_that_are_gone_leave_nothing_behind(leader: Lessor, now: Now) -> None:
    """This does not depend on their remaining time."""
    leader.grant(1, 10)
    for number in range(2, 10_000):
        leader.grant(number, MAX_TTL)
        leader.revoke(number)
    assert len(leader._due) < 3_000
    now.seconds += 10
    assert leader.collect_expired() == [1]


def test_the_earliest_is_first_also_after_those_that_are_gone_were_cleared_away(
    leader: Lessor, now: Now
) -> None:
    for lease, ttl in ((1, 1_000), (2, 500), (3, 10)):
        leader.grant(lease, ttl)
    for number in range(4, 2_000):
        leader.grant(number, MAX_TTL)
        leader.revoke(number)
    now.seconds += 10
    assert leader.collect_expired() == [3]
    now.seconds += 490
    assert leader.collect_expired() == [3, 2]  # the first one still waits for its revocation


@for_each_seed
def test_only_a_leader_expires_leases_and_reports_them_until_they_are_revoked(rng) -> None:
    now = Now()
    lessor = Lessor(now, min_ttl=2)
    ttls, ends, reports, is_leader = {}, {}, {}, False
    for _ in range(400):
        lease = rng.randint(1, 4)
        match rng.choice(["grant", "renew", "wait"] * 4 + ["revoke", "revoke", "election"]):
            case "grant" if lease not in ttls:
                lessor.grant(lease, ttl := rng.choice([1, 5, 10]))
                ttls[lease] = max(ttl, 2)
                ends[lease] = reports[lease] = now.seconds + ttls[lease]
            case "renew" if is_leader and ends.get(lease, 0) > now.seconds:
                assert lessor.renew(lease) == ttls[lease]
                ends[lease] = reports[lease] = now.seconds + ttls[lease]
            case "renew" if is_leader:
                with pytest.raises(LeaseNotFoundError):
                    lessor.renew(lease)
            case "revoke" if lease in ttls:
                lessor.revoke(lease)
                del ttls[lease], ends[lease], reports[lease]
            case "election" if is_leader:
                lessor.demote()
                is_leader = False
            case "election":
                lessor.promote(0.5)
                ends = {each: now.seconds + ttl + 0.5 for each, ttl in ttls.items()}
                reports, is_leader = dict(ends), True
        now.seconds += 0.5
        expired = sorted(each for each in reports if is_leader and reports[each] <= now.seconds)
        assert sorted(lessor.collect_expired()) == expired
        reports |= dict.fromkeys(expired, now.seconds + REVOKE_RETRY)
        assert (lease in lessor) == (lease in ttls)
        for each, ttl in ttls.items():
            assert lessor.remaining_ttl(each) == (max(0, ends[each] - now.seconds) if is_leader else ttl)
            assert not is_leader or 0 < lessor.seconds_until_next_check() <= reports[each] - now.seconds
