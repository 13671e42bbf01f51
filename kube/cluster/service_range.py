"""Ties a data directory to its Service CIDR, because the stored Services have addresses in it."""

from typing import Final

from kube.api.helpers.services import DEFAULT_CIDR
from kube.apimachinery.config_files import ConfigurationError
from kube.store.kv import Store

_KEY: Final = b"/kube-actors/service-range"


async def read_service_range(store: Store) -> str:
    stored = (await store.range(_KEY)).kvs
    return stored[0].value.decode() if stored else DEFAULT_CIDR


async def claim_service_range(store: Store, wanted: str, *, has_data: bool) -> None:
    """Raises ConfigurationError if the cluster was created with another range."""
    stored = await read_service_range(store)
    if stored == wanted:
        return
    if has_data:
        raise ConfigurationError(
            f"this cluster's Services have addresses in {stored}, and can't move to {wanted}: "
            f"pass {stored} as --service-cluster-ip-range or service_cluster_ip_range"
        )
    await store.put(_KEY, wanted.encode())
