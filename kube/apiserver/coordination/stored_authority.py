"""The certificate authorities of a cluster that outlives its process, and the key of its tokens. They are in
the store, beside the objects.

Anyone who can read the store can control the cluster already, for example by its Secrets. All processes over
one store use the same authorities and key, so each kubeconfig and token works for all of them, also after
restarts.
"""

from typing import Final

import msgspec
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from msgspec import Struct

from kube.apimachinery.serializer import prepared
from kube.apiserver.pki import CLUSTER, FRONT_PROXY, CertificateAuthority, KeyPair, is_due, token_key
from kube.base.chance import Chance
from kube.store.errors import CorruptError
from kube.store.kv import KV, KeyValue

KEYS: Final = {CLUSTER: b"/kube-actors/pki/ca", FRONT_PROXY: b"/kube-actors/pki/front-proxy-ca"}
"""By common name. The keys are outside of ``/registry``, because they are no objects of the API."""
KEY: Final = KEYS[CLUSTER]
TOKEN_KEY: Final = b"/kube-actors/pki/sa"
"""kubeadm's file with this key is ``pki/sa.key``."""


class _Stored(Struct, frozen=True):
    """Both PEM."""

    certificate: str
    key: str


async def stored_authority(
    store: KV, now: float, chance: Chance, common_name: str = CLUSTER
) -> CertificateAuthority:
    """The store's authority, created if it is missing. Those of earlier releases last ten years, and are renewed.

    Raises StoreError; CorruptError if it is unreadable.
    """
    key = KEYS[common_name]
    found = await store.range(key)
    if found.kvs:
        stored = _read(found.kvs[0], chance)
        if not is_due(stored.certificate, now):
            return stored
        made, revision = stored.renewed(), found.kvs[0].mod_revision
    else:
        made, revision = CertificateAuthority.create(now, chance, common_name), 0
    result = await store.optimistic_put(key, stored_form(made), revision)
    return made if result.kv is None else _read(result.kv, chance)  # another process has written one


def stored_form(authority: CertificateAuthority) -> bytes:
    return msgspec.json.encode(_Stored(authority.pair.certificate.decode(), authority.pair.key.decode()))


async def stored_token_key(store: KV, chance: Chance) -> bytes:
    """The store's private key for the tokens of service accounts, PEM, created if it is missing. Raises
    StoreError; CorruptError if it is unreadable.
    """
    found = await store.range(TOKEN_KEY)
    if found.kvs:
        return _checked(found.kvs[0])
    made = token_key(chance)
    result = await store.optimistic_put(TOKEN_KEY, made, 0)
    return made if result.kv is None else _checked(result.kv)  # another process has written one


def _checked(kv: KeyValue) -> bytes:
    try:
        load_pem_private_key(kv.value, password=None)
    except (ValueError, TypeError) as error:
        raise CorruptError(f"{kv.key.decode()} holds no valid private key: {error}") from None
    return kv.value


def _read(kv: KeyValue, chance: Chance) -> CertificateAuthority:
    try:
        stored = msgspec.json.decode(kv.value, type=prepared(_Stored))
        return CertificateAuthority(KeyPair(stored.certificate.encode(), stored.key.encode()), chance)
    except (ValueError, msgspec.DecodeError) as error:
        raise CorruptError(f"{kv.key.decode()} holds no valid certificate authority: {error}") from None
