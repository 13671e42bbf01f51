"""Publishes the API server's CA as a ClusterTrustBundle (pkg/controller/certificates/clustertrustbundlepublisher)."""

from collections.abc import Sequence
from hashlib import sha256
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.certificates_v1 import ClusterTrustBundle, ClusterTrustBundleSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.framework.interface import Environment, Result, Watch, delete
from kube.controllers.names import TRUST_BUNDLE_PUBLISHER

SIGNER: Final = "kubernetes.io/kube-apiserver-serving"


def _queue_signer(old: ClusterTrustBundle | None, new: ClusterTrustBundle | None) -> Sequence[str]:
    return [SIGNER for each in (old, new) if each is not None and each.spec.signer_name == SIGNER]


class TrustBundlePublisher:
    """Keeps exactly one bundle for the API server's signer. Without ``root_ca``, it does nothing."""

    name = TRUST_BUNDLE_PUBLISHER
    workers = 1

    def __init__(self, environment: Environment, root_ca: str = "") -> None:
        self._client = environment.client
        self._bundles = environment.listers.lister(ClusterTrustBundle)
        self._spec = ClusterTrustBundleSpec(signer_name=SIGNER, trust_bundle=root_ca)
        self._name = f"{SIGNER.replace('/', ':')}:{sha256(root_ca.encode()).hexdigest()[:24]}"

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(ClusterTrustBundle, _queue_signer),)

    def startup_reconcile_keys(self) -> Sequence[str]:
        return (SIGNER,)

    async def reconcile(self, key: str) -> Result:
        if not self._spec.trust_bundle:
            return Result()
        current = self._bundles.get("", self._name)
        if current is None:
            await self._client.create(
                ClusterTrustBundle(metadata=ObjectMeta(name=self._name), spec=self._spec)
            )
        elif current.spec != self._spec:
            await self._client.update(replace(current, spec=self._spec))
        for bundle in self._bundles.list():
            if bundle.spec.signer_name == key and bundle.metadata.name != self._name:
                await delete(self._client, bundle)
        return Result()
