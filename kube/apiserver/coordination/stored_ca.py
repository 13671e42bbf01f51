"""Keeps the CAs and the service account signing key of a persistent cluster in its store.

Storing these keys is no additional risk, because anyone who can read the store can already control the
cluster through its Secrets. All processes that share a store use the same CAs and key, so kubeconfigs and
tokens work with every API server and survive restarts.
"""

from typing import Final

import msgspec
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from msgspec import Struct

from kube.apimachinery.serializer import ensure_decoder
from kube.apiserver.pki import (
    CLUSTER_CA_NAME,
    FRONT_PROXY,
    CertificateAuthority,
    KeyPair,
    generate_token_signing_key,
    needs_renewal,
)
from kube.base.chance import SeededRandom
from kube.base.logging import get_logger
from kube.store.errors import CorruptError, NoSpaceError
from kube.store.kv import KV, KeyValue

KEYS: Final = {CLUSTER_CA_NAME: b"/kube-actors/pki/ca", FRONT_PROXY: b"/kube-actors/pki/front-proxy-ca"}
"""Maps each CA's common name to its store key. The keys are outside ``/registry`` because they are not API objects."""
KEY: Final = KEYS[CLUSTER_CA_NAME]
TOKEN_KEY: Final = b"/kube-actors/pki/sa"
"""The store key of the service account signing key, named after kubeadm's ``pki/sa.key``."""


class _StoredCA(Struct, frozen=True):
    """A CA's certificate and private key, both in PEM format."""

    certificate: str
    key: str


async def load_or_create_stored_ca(
    store: KV, now: float, rng: SeededRandom, common_name: str = CLUSTER_CA_NAME
) -> CertificateAuthority:
    """Returns the stored CA, creating it if it is missing. A CA that is close to expiry or not currently
    valid is renewed.

    Raises StoreError, or CorruptError if the stored CA cannot be parsed.
    """
    key = KEYS[common_name]
    found = await store.range(key)
    if found.kvs:
        stored = _decode_ca(found.kvs[0], rng)
        if not needs_renewal(stored.certificate, now):
            return stored
        made, revision = stored.renew(), found.kvs[0].mod_revision
    else:
        made, revision = CertificateAuthority.create(rng, common_name), 0
    other = await _store_key(store, key, encode_ca(made), revision)
    return made if other is None else _decode_ca(other, rng)


async def _store_key(store: KV, key: bytes, value: bytes, revision: int) -> KeyValue | None:
    """Returns None if ``value`` is to be used, or the key that another process has stored first.

    An existing cluster must start even if its store is full. It then uses the value only until it stops.
    """
    try:
        return (await store.optimistic_put(key, value, revision)).kv
    except NoSpaceError as error:
        if key == KEY and not revision:  # the cluster is new, so it has nothing to read or delete
            raise
        get_logger(__name__).warning("a new key could not be stored", key=key.decode(), error=str(error))
        return None


def encode_ca(ca: CertificateAuthority) -> bytes:
    return msgspec.json.encode(_StoredCA(ca.pair.certificate.decode(), ca.pair.key.decode()))


async def load_or_create_token_key(store: KV, rng: SeededRandom) -> bytes:
    """Returns the stored service account signing key in PEM format, creating it if it is missing. Raises
    StoreError, or CorruptError if it cannot be parsed.
    """
    found = await store.range(TOKEN_KEY)
    if found.kvs:
        return _validate_private_key(found.kvs[0])
    made = generate_token_signing_key(rng)
    other = await _store_key(store, TOKEN_KEY, made, 0)
    return made if other is None else _validate_private_key(other)


def _validate_private_key(kv: KeyValue) -> bytes:
    try:
        load_pem_private_key(kv.value, password=None)
    except (ValueError, TypeError) as error:
        raise CorruptError(f"{kv.key.decode()} holds no valid private key: {error}") from None
    return kv.value


def _decode_ca(kv: KeyValue, rng: SeededRandom) -> CertificateAuthority:
    try:
        stored = msgspec.json.decode(kv.value, type=ensure_decoder(_StoredCA))
        return CertificateAuthority(KeyPair(stored.certificate.encode(), stored.key.encode()), rng)
    except (ValueError, msgspec.DecodeError) as error:
        raise CorruptError(f"{kv.key.decode()} holds no valid certificate authority: {error}") from None
