"""Creates the default service account in every namespace (pkg/controller/serviceaccount)."""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.types.core_v1 import Namespace, ServiceAccount
from kube.apimachinery.errors import ignoring_errors, is_already_exists, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.framework.interface import Environment, Result, Watch, own_key
from kube.controllers.framework.pod_control import is_namespace_terminating

DEFAULT_NAME: Final = "default"


def is_namespace_unavailable(error: BaseException) -> bool:
    """Returns whether a create failed because the namespace is missing or terminating."""
    return is_not_found(error) or is_namespace_terminating(error)


def _queue_keys_for_service_account_change(
    old: ServiceAccount | None, new: ServiceAccount | None
) -> Iterable[str]:
    if new is None and old is not None and old.metadata.name == DEFAULT_NAME:
        return (old.metadata.namespace,)
    return ()


class ServiceAccountController:
    """Creates default ServiceAccounts. Work queue keys are namespace names."""

    name = "serviceaccount"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._namespaces = environment.listers.lister(Namespace)
        self._accounts = environment.listers.lister(ServiceAccount)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Namespace, own_key), Watch(ServiceAccount, _queue_keys_for_service_account_change))

    async def reconcile(self, key: str) -> Result:
        namespace = self._namespaces.get("", key)
        if namespace is None or namespace.status.phase != "Active":
            return Result()
        if self._accounts.get(key, DEFAULT_NAME) is not None:
            return Result()
        with ignoring_errors(is_already_exists, is_namespace_unavailable):
            await self._client.create(ServiceAccount(metadata=ObjectMeta(name=DEFAULT_NAME, namespace=key)))
        return Result()
