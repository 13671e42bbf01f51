"""Populates Secrets of type ``kubernetes.io/service-account-token``, and deletes them along with their
ServiceAccount (pkg/controller/serviceaccount/tokens_controller.go).
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.legacy_tokens import ACCOUNT_NAME, TYPE
from kube.api.types.core_v1 import Secret, ServiceAccount
from kube.apimachinery.errors import ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.v1 import Preconditions
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    make_filtered_enqueue_handler,
)

ACCOUNT_UID: Final = "kubernetes.io/service-account.uid"

_BY_ACCOUNT: Final = "serviceaccount-token/account"


class TokenSource(Struct, frozen=True):
    """The source of the data for token Secrets. ``sign`` takes a ServiceAccount and a Secret name, and
    returns a token bound to that Secret. ``root_ca`` is a PEM certificate.
    """

    sign: Callable[[ServiceAccount, str], str] | None = None
    root_ca: str = ""


def _index_by_service_account(secret: Secret) -> tuple[str, ...]:
    """Indexes a token Secret by the key of its ServiceAccount."""
    name = secret.metadata.annotations.get(ACCOUNT_NAME, "") if secret.type == TYPE else ""
    return (f"{secret.metadata.namespace}/{name}",) if name else ()


_own_key: Final = make_filtered_enqueue_handler(_index_by_service_account)


class ServiceAccountTokenController:
    """Populates token Secrets, or leaves them empty if there is no token source. Work queue keys are the
    Secret's ``namespace/name``.
    """

    name = "serviceaccount-token"
    workers = 1

    def __init__(self, environment: Environment, source: TokenSource | None = None) -> None:
        source = source or TokenSource()
        self._client = environment.client
        self._secrets = environment.listers.lister(Secret)
        self._accounts = environment.listers.lister(ServiceAccount)
        self._deleted_secret_accounts: dict[str, tuple[str, str]] = {}
        """Maps the key of each deleted Secret to the name and UID of its ServiceAccount."""
        self._sign = source.sign
        self._root_ca = source.root_ca.encode()

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(
                Secret, self._queue_keys_for_secret_change, indexes={_BY_ACCOUNT: _index_by_service_account}
            ),
            Watch(ServiceAccount, self._queue_keys_for_deleted_account),
        )

    def _queue_keys_for_secret_change(self, old: Secret | None, new: Secret | None) -> Iterable[str]:
        if new is not None:
            return _own_key(old, new)
        assert old is not None
        if _index_by_service_account(old):
            annotations = old.metadata.annotations
            account = annotations[ACCOUNT_NAME], annotations.get(ACCOUNT_UID, "")
            self._deleted_secret_accounts[meta_namespace_key(old)] = account
        return _own_key(old, new)

    def _queue_keys_for_deleted_account(
        self, old: ServiceAccount | None, new: ServiceAccount | None
    ) -> Iterable[str]:
        if new is not None:
            return ()
        assert old is not None
        return map(meta_namespace_key, self._secrets.by_index(_BY_ACCOUNT, meta_namespace_key(old)))

    async def reconcile(self, key: str) -> Result:
        secret = self._secrets.get_by_key(key)
        if secret is None:
            await self._remove_secret_reference(key)
            return Result()
        self._deleted_secret_accounts.pop(key, None)
        if not _index_by_service_account(secret):
            return Result()
        account = await self._get_service_account(secret)
        if account is None:
            await delete(self._client, secret, preconditions=Preconditions(uid=secret.metadata.uid))
        else:
            await self._populate_secret(secret, account)
        return Result()

    async def _get_service_account(self, secret: Secret) -> ServiceAccount | None:
        """Returns the Secret's ServiceAccount. A cache miss is confirmed with the server, because a missing
        ServiceAccount causes the Secret to be deleted.
        """
        annotations = secret.metadata.annotations
        name, uid = annotations[ACCOUNT_NAME], annotations.get(ACCOUNT_UID, "")
        found = self._accounts.get(secret.metadata.namespace, name)
        if found is None or uid not in ("", found.metadata.uid):
            found = None
            with ignoring_errors(is_not_found):
                found = await self._client.get(ServiceAccount, name, namespace=secret.metadata.namespace)
        return found if found is not None and uid in ("", found.metadata.uid) else None

    async def _populate_secret(self, secret: Secret, account: ServiceAccount) -> None:
        if self._sign is None:
            return
        meta, data = secret.metadata, dict(secret.data)
        if self._root_ca:
            data["ca.crt"] = self._root_ca
        if not data.get("namespace"):
            data["namespace"] = meta.namespace.encode()
        if not data.get("token"):
            data["token"] = self._sign(account, meta.name).encode()
        if data == secret.data:
            return
        annotations = {**meta.annotations, ACCOUNT_UID: account.metadata.uid}
        filled = replace(secret, metadata=replace(meta, annotations=annotations), data=data)
        with ignoring_errors(is_conflict, is_not_found):
            await self._client.update(filled)

    async def _remove_secret_reference(self, key: str) -> None:
        """Removes a deleted Secret from its ServiceAccount's ``secrets`` list."""
        namespace, _, name = key.partition("/")
        account_name, uid = self._deleted_secret_accounts.get(key, ("", ""))
        account = self._accounts.get(namespace, account_name)
        if account is not None and uid in ("", account.metadata.uid):
            kept = tuple(each for each in account.secrets if each.name != name)
            if len(kept) < len(account.secrets):
                await self._client.update(replace(account, secrets=kept))
        self._deleted_secret_accounts.pop(key, None)
