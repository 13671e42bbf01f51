"""Deletes the unused tokens that older Kubernetes versions generated for every ServiceAccount.

A token that has not been used for a year is marked as invalid. It is deleted after another year.

Modelled on pkg/controller/serviceaccount/legacy_serviceaccount_token_cleaner.go and KEP-2799.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final, Literal

from kube.api.helpers.legacy_tokens import (
    ACCOUNT_NAME,
    INVALID_SINCE,
    LAST_USED,
    TRACKING_CONFIG_MAP_NAME,
    TRACKING_NAMESPACE,
    TRACKING_SINCE_KEY,
    TYPE,
    format_date,
    parse_date,
)
from kube.api.helpers.references import pod_secret_names
from kube.api.types.core_v1 import ConfigMap, Pod, Secret, ServiceAccount
from kube.apimachinery.errors import ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.time import to_seconds
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    make_filtered_enqueue_handler,
)
from kube.controllers.serviceaccount_token import ACCOUNT_UID

DAY: Final = 86400.0
CLEAN_UP_PERIOD: Final = 365 * DAY
"""Upstream's --legacy-service-account-token-clean-up-period."""

Step = Literal["keep", "mark", "delete"]


def choose_cleanup_action(
    secret: Secret, account: ServiceAccount | None, pods: Iterable[Pod], oldest: float
) -> Step:
    """Decides whether to keep a token, mark it as invalid or delete it.

    A token created or used since the Unix time ``oldest`` is kept.
    """
    meta, oldest_day = secret.metadata, format_date(oldest)
    created = meta.creation_timestamp
    if meta.deletion_timestamp is not None or created is None or to_seconds(created) >= oldest:
        return "keep"
    used = meta.labels.get(LAST_USED)
    if used is not None and (parse_date(used) is None or used >= oldest_day):
        return "keep"
    if account is None or meta.annotations.get(ACCOUNT_UID, "") not in ("", account.metadata.uid):
        return "keep"
    # If the ServiceAccount does not list the token, a user created it.
    if all(each.name != meta.name for each in account.secrets):
        return "keep"
    if any(meta.name in pod_secret_names(pod) for pod in pods):
        return "keep"
    marked = meta.labels.get(INVALID_SINCE, "")
    if parse_date(marked) is None:
        return "mark"
    return "delete" if marked < oldest_day else "keep"


class LegacyServiceAccountTokenCleaner:
    """Checks each token Secret once a day. Work queue keys are the Secret's ``namespace/name``."""

    name = "legacy-serviceaccount-token-cleaner"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._now = environment.now
        self._secrets = environment.listers.lister(Secret)
        self._accounts = environment.listers.lister(ServiceAccount)
        self._pods = environment.listers.lister(Pod)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Secret, make_filtered_enqueue_handler(lambda secret: secret.type == TYPE)),
            Watch(ServiceAccount),
            Watch(Pod),
        )

    async def reconcile(self, key: str) -> Result:
        secret = self._secrets.get_by_key(key)
        if secret is None:
            return Result()
        meta, now = secret.metadata, self._now()
        account = self._accounts.get(meta.namespace, meta.annotations.get(ACCOUNT_NAME, ""))
        step = choose_cleanup_action(
            secret, account, self._pods.list(namespace=meta.namespace), now - CLEAN_UP_PERIOD
        )
        if step != "keep" and now >= await self._get_tracking_start() + CLEAN_UP_PERIOD:
            await self._invalidate_or_delete_token(step, secret, format_date(now))
        return Result(DAY)

    async def _invalidate_or_delete_token(self, step: Step, secret: Secret, today: str) -> None:
        meta = secret.metadata
        if step == "mark":
            patch = {"metadata": {"uid": meta.uid, "labels": {INVALID_SINCE: today}}}
            await self._client.patch(Secret, meta.name, patch, type="merge", namespace=meta.namespace)
            return
        with ignoring_errors(is_conflict):
            same = Preconditions(resource_version=meta.resource_version)
            await delete(self._client, secret, preconditions=same)

    async def _get_tracking_start(self) -> float:
        """Returns the time at which the API server began to track the use of legacy tokens, or infinity if
        that is unknown.
        """
        with ignoring_errors(is_not_found):
            found = await self._client.get(ConfigMap, TRACKING_CONFIG_MAP_NAME, namespace=TRACKING_NAMESPACE)
            if (start := parse_date(found.data.get(TRACKING_SINCE_KEY, ""))) is not None:
                return start + DAY
        return float("inf")
