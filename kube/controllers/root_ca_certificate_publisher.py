"""Publishes the API server's CA bundle in a ConfigMap in every namespace."""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.core_v1 import ConfigMap, Namespace
from kube.apimachinery.errors import ApiError, ignoring_errors
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.framework.interface import Environment, Result, Watch, own_key
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.serviceaccount import is_namespace_unavailable

CONFIG_MAP: Final = "kube-root-ca.crt"
DATA_KEY: Final = "ca.crt"
ANNOTATION: Final = "kubernetes.io/description"
DESCRIPTION: Final = (
    "Contains a CA bundle that can be used to verify the kube-apiserver when using internal endpoints such as the "
    "internal service IP or kubernetes.default.svc. No other usage is guaranteed across distributions of Kubernetes "
    "clusters."
)


def with_root_ca(config_map: ConfigMap, root_ca: str) -> ConfigMap:
    """Returns the ConfigMap with the CA bundle and a description annotation. Returns the same object if it
    already has this bundle and any description.
    """
    metadata, data = config_map.metadata, {DATA_KEY: root_ca}
    if metadata.annotations.get(ANNOTATION) and config_map.data == data:
        return config_map
    annotations = {**metadata.annotations, ANNOTATION: DESCRIPTION}
    return replace(config_map, metadata=replace(metadata, annotations=annotations), data=data)


def _queue_keys_for_namespace_change(old: Namespace | None, new: Namespace | None) -> Iterable[str]:
    return own_key(old, new) if new is not None else ()


def _queue_keys_for_config_map_change(old: ConfigMap | None, _new: ConfigMap | None) -> Iterable[str]:
    if old is not None and old.metadata.name == CONFIG_MAP:
        return (old.metadata.namespace,)
    return ()


class RootCACertificatePublisher:
    """Keeps the PEM bundle ``root_ca`` in the kube-root-ca.crt ConfigMap of every namespace. Work queue keys
    are namespace names.
    """

    name = "root-ca-certificate-publisher"
    workers = 1

    def __init__(self, environment: Environment, root_ca: str) -> None:
        self._client = environment.client
        self._root_ca = root_ca
        self._namespaces = environment.listers.lister(Namespace)
        self._config_maps = environment.listers.lister(ConfigMap)
        self._monotonic = environment.monotonic
        self._meter = ControllerMetrics(environment.metrics, "root_ca_cert_publisher")

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Namespace, _queue_keys_for_namespace_change),
            Watch(ConfigMap, _queue_keys_for_config_map_change),
        )

    async def reconcile(self, key: str) -> Result:
        since, code = self._monotonic(), 200
        try:
            await self._sync(key)
        except Exception as error:
            code = error.code if isinstance(error, ApiError) else 500
            raise
        finally:
            took = self._monotonic() - since
            self._meter.record_timed_operation("sync_total", "sync_duration_seconds", took, str(code))
        return Result()

    async def _sync(self, key: str) -> None:
        namespace = self._namespaces.get("", key)
        if namespace is None or namespace.status.phase != "Active":
            return
        held = self._config_maps.get(key, CONFIG_MAP)
        if held is None:
            await self._create_config_map(key)
            return
        wanted = with_root_ca(held, self._root_ca)
        if wanted is not held:
            await self._client.update(wanted)

    async def _create_config_map(self, namespace: str) -> None:
        metadata = ObjectMeta(name=CONFIG_MAP, namespace=namespace, annotations={ANNOTATION: DESCRIPTION})
        # Let AlreadyExists propagate, so that a retry checks the data of the existing ConfigMap.
        with ignoring_errors(is_namespace_unavailable):
            await self._client.create(ConfigMap(metadata=metadata, data={DATA_KEY: self._root_ca}))
