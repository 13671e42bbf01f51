"""Records in the store which Kubernetes version its data belongs to."""

from typing import Final

from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.coordination import stored_ca
from kube.base.version import KUBERNETES_VERSIONS
from kube.store.errors import NoSpaceError
from kube.store.kv import KV

KEY: Final = b"/kube-actors/kubernetes-version"
_VERSION_IF_UNRECORDED: Final = "1.37"
"""The version assumed if the key is missing, as in stores written by earlier releases."""


async def read_stored_kubernetes_version(store: KV, wanted: str | None) -> str:
    """Returns the version to run: ``wanted`` if given, otherwise the stored version. Raises
    ConfigurationError on a downgrade, or StoreError.
    """
    if found := (await store.range(KEY)).kvs:
        stored = found[0].value.decode(errors="replace")
    elif (await store.range(stored_ca.KEY)).kvs:
        stored = _VERSION_IF_UNRECORDED
    else:  # the store is new, or was written by upstream Kubernetes
        return wanted or KUBERNETES_VERSIONS[-1]
    if stored not in KUBERNETES_VERSIONS:
        raise ConfigurationError(f"the stored data is from Kubernetes {stored}: upgrade kube-actors")
    if wanted is not None and KUBERNETES_VERSIONS.index(wanted) < KUBERNETES_VERSIONS.index(stored):
        raise ConfigurationError(
            f"the stored data is from Kubernetes {stored}, and can't be opened with {wanted}: "
            f"choose {stored} or newer, or start without this data"
        )
    return wanted or stored


async def store_kubernetes_version(store: KV, version: str, *, may_upgrade: bool = True) -> None:
    """Raises StoreError, or ConfigurationError if the store is too full to record an upgrade."""
    found = (await store.range(KEY)).kvs
    stored = found[0].value.decode() if found else _VERSION_IF_UNRECORDED
    if stored != version and (may_upgrade or not found):
        try:
            await store.optimistic_put(KEY, version.encode(), found[0].mod_revision if found else 0)
        except NoSpaceError as error:
            if not found:
                raise
            raise ConfigurationError(
                f"the store is too full to upgrade from Kubernetes {stored} to {version}: free some space, "
                f"or start with {stored} and delete objects"
            ) from error
