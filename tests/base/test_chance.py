import uuid

from kube.base.chance import SAFE_ALPHABET, SeededRandom


def drawn(chance):
    return chance.uid(), chance.suffix(), chance.suffix(10), chance.token(16), chance.random()


def test_the_same_seed_gives_the_same_sequence():
    assert drawn(SeededRandom(7)) == drawn(SeededRandom(7))
    assert drawn(SeededRandom(7)) != drawn(SeededRandom(8))


def test_uids_are_random_uuids_of_version_4():
    chance = SeededRandom(1)
    uids = [chance.uid() for _ in range(1000)]
    assert len(set(uids)) == 1000
    for uid in uids:
        parsed = uuid.UUID(uid)
        assert (str(parsed), parsed.version, parsed.variant) == (uid, 4, uuid.RFC_4122)


def test_suffixes_use_the_safe_alphabet_alone():
    chance = SeededRandom(1)
    text = chance.suffix(5000)
    assert len(chance.suffix()) == 5
    assert sorted(set(text)) == sorted(SAFE_ALPHABET)


def test_a_fork_depends_on_the_seed_and_its_name_and_not_on_earlier_draws():
    parent = SeededRandom(3)
    before = drawn(parent.fork("scheduler"))
    parent.random()
    parent.token()
    assert drawn(parent.fork("scheduler")) == before
    assert drawn(parent.fork("kubelet")) != before
    assert drawn(SeededRandom(4).fork("scheduler")) != before


def test_tokens_are_no_part_of_the_public_sequence():
    chance, other = SeededRandom(5), SeededRandom(5)
    chance.token()
    assert chance.uid() == other.uid()
    assert chance.token() != other.token()


def test_the_system_random_source_has_no_seed():
    assert drawn(SeededRandom.system()) != drawn(SeededRandom.system())
    first, second = SeededRandom.system(), SeededRandom.system()
    assert first.fork("a").token() != second.fork("a").token()
    assert len(first.token(48)) == 48
