"""Refuses a store that belongs to another Kubernetes. Our controllers would replace its CA and take its pods."""

from typing import Final

from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.bootstrap import master_leases
from kube.store.kv import KV, prefix_end

_NAMESPACES: Final = b"/registry/namespaces/"
_OWN_KEYS: Final = b"/kube-actors/"
_PROTOBUF_MARK: Final = b"k8s\0"
"""kube-apiserver stores its lease in protobuf, and ours are JSON."""
_REMEDY: Final = (
    "To work on a copy, run `kube store snapshot save FILE --endpoint HOST:PORT` and "
    "`kube store snapshot restore FILE --data-dir DIR`, and start with that data directory. "
    "For a new cluster in the same etcd, add a prefix: etcd://HOST:PORT/PREFIX"
)


async def require_no_other_kubernetes(store: KV) -> None:
    """Call this before the first write. Raises ConfigurationError or StoreError."""
    # Each of our control planes writes its own keys before any namespace, so this order is safe beside one that starts.
    if await _has_keys(store, _NAMESPACES) and not await _has_keys(store, _OWN_KEYS):
        raise ConfigurationError(
            f"the store has the objects of another Kubernetes, which this cluster would change. {_REMEDY}"
        )
    for lease in (await store.range(master_leases.PREFIX, prefix_end(master_leases.PREFIX))).kvs:
        if lease.lease and lease.value.startswith(_PROTOBUF_MARK):
            address = lease.key.removeprefix(master_leases.PREFIX).decode(errors="replace")
            raise ConfigurationError(f"a kube-apiserver at {address} is using the store. {_REMEDY}")


async def _has_keys(store: KV, prefix: bytes) -> bool:
    return bool((await store.range(prefix, prefix_end(prefix), limit=1, keys_only=True)).kvs)
