"""The certificate authority in the store, and the key of tokens."""

import asyncio
from datetime import UTC, datetime

import pytest
from cryptography import x509

from kube.apiserver import pki
from kube.apiserver.coordination.stored_ca import (
    KEY,
    TOKEN_KEY,
    load_or_create_stored_ca,
    load_or_create_token_key,
)
from kube.base.chance import SeededRandom
from kube.store.errors import CorruptError
from kube.store.local import LocalStore

NOW = 1_700_000_000.0


async def test_the_ca_is_created_once(store: LocalStore) -> None:
    first = await load_or_create_stored_ca(store, NOW, SeededRandom(1))
    again = await load_or_create_stored_ca(store, NOW + 86_400, SeededRandom(2))
    assert again.pair == first.pair
    assert (
        again.issue_admin_cert(NOW).certificate != first.issue_admin_cert(NOW).certificate
    )  # because its serial number is different


async def test_processes_that_start_at_once_agree(store: LocalStore) -> None:
    made = await asyncio.gather(
        *(load_or_create_stored_ca(store, NOW, SeededRandom(seed)) for seed in range(5))
    )
    assert len({authority.certificate for authority in made}) == 1


@pytest.mark.parametrize(
    "value",
    [b"", b"{}", b'{"certificate": "x", "key": "y"}', b"\xff"],
    ids=["empty", "fields", "PEM", "JSON"],
)
async def test_an_invalid_stored_ca_is_rejected_with_its_key(store: LocalStore, value: bytes) -> None:
    await store.put(KEY, value)
    with pytest.raises(CorruptError, match="/kube-actors/pki/ca holds no valid certificate authority"):
        await load_or_create_stored_ca(store, NOW, SeededRandom(1))


async def test_all_processes_sign_tokens_with_one_key(store: LocalStore) -> None:
    made = await asyncio.gather(*(load_or_create_token_key(store, SeededRandom(seed)) for seed in range(5)))
    assert {await load_or_create_token_key(store, SeededRandom(9))} == set(made)
    await store.put(TOKEN_KEY, b"junk")
    with pytest.raises(CorruptError, match="/kube-actors/pki/sa holds no valid private key"):
        await load_or_create_token_key(store, SeededRandom(1))


@pytest.mark.parametrize(("years", "is_renewed"), [(1, False), (9, True), (11, True), (-1, True)])
async def test_a_ten_year_ca_is_renewed_with_its_key(
    store: LocalStore, monkeypatch: pytest.MonkeyPatch, years: int, is_renewed: bool
) -> None:
    year = 365 * 86_400
    with monkeypatch.context() as earlier:
        period = tuple(datetime.fromtimestamp(each, UTC) for each in (NOW, NOW + 10 * year))
        earlier.setattr(pki, "_UNLIMITED_VALIDITY", period)
        old = await load_or_create_stored_ca(store, NOW, SeededRandom(1))
    now = NOW + years * year
    new = await load_or_create_stored_ca(store, now, SeededRandom(2))
    assert (new.certificate != old.certificate) is is_renewed
    assert not pki.needs_renewal(new.certificate, now)
    assert (await load_or_create_stored_ca(store, now, SeededRandom(3))).pair == new.pair
    client = x509.load_pem_x509_certificate(old.issue_admin_cert(NOW).certificate)
    client.verify_directly_issued_by(x509.load_pem_x509_certificate(new.certificate))
