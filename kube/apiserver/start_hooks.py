"""The API server's post-start hooks. As in upstream, each hook has a health check with the same name.

If a hook keeps failing, the server becomes ready anyway and retries it in the background. This lets users
delete the cause, such as a bad admission policy.
"""

import math
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from enum import StrEnum
from functools import partial
from typing import Final

from kube.apimachinery.errors import ApiError
from kube.apiserver.endpoints.health import HealthChecks
from kube.apiserver.obstacles import is_store_outage
from kube.apiserver.storage.errors import StorageError
from kube.base.backoff import Backoff
from kube.base.cache import LruCache
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import StoreError

_RETRY: Final = Backoff(initial=0.05, cap=2.0)
_STARTUP_ATTEMPTS: Final = 3
"""Startup stops waiting for a hook after this many failures. A single failure may be just a write conflict
with another API server that is starting too.
"""
WEBHOOK_SECONDS: Final = 1.0
"""How often to check whether a running hook is blocked by an unresponsive webhook."""

Work = Callable[[], Awaitable[None]]


class PostStartHook(StrEnum):
    """The post-start hooks, with their upstream names."""

    NAMESPACES = "start-system-namespaces-controller"
    ROLES = "rbac/bootstrap-roles"
    PRIORITY_CLASSES = "scheduling/bootstrap-system-priority-classes"
    AUTHENTICATION = "start-cluster-authentication-info-controller"
    ADDRESSES = "start-service-ip-repair-controllers"
    SERVICE = "start-kubernetes-service-controller"
    DEFINITIONS = "crd-informer-synced"
    FLOW_CONTROL = "priority-and-fairness-config-producer"
    API_SERVICES = "apiservice-registration-controller"
    SERVICE_RANGE = "start-kubernetes-service-cidr-controller"
    LEGACY_TRACKING = "start-legacy-token-tracking-controller"


_HTTP_ONLY_HOOKS: Final = frozenset(
    {
        PostStartHook.FLOW_CONTROL,
        PostStartHook.API_SERVICES,
        PostStartHook.SERVICE_RANGE,
        PostStartHook.LEGACY_TRACKING,
    }
)
"""The post-start hooks that are skipped if the server does not listen on a port. Only HTTP clients need the
objects that they create.
"""

_HOOK_ALIASES: Final[Mapping[PostStartHook, tuple[str, ...]]] = frozendict(
    {
        PostStartHook.NAMESPACES: (
            "storage-readiness",
            "generic-apiserver-start-informers",
            "start-apiserver-admission-initializer",
        ),
        PostStartHook.SERVICE: ("bootstrap-controller",),
        PostStartHook.DEFINITIONS: ("start-apiextensions-informers", "start-apiextensions-controllers"),
        PostStartHook.API_SERVICES: (
            "start-kube-aggregator-informers",
            "apiservice-status-local-available-controller",
            "apiservice-status-remote-available-controller",
            "kube-apiserver-autoregistration",
            "apiservice-openapi-controller",
        ),
    }
)
"""Extra health check names for each post-start hook. Upstream has a separate hook for each name, and
monitoring tools expect them all.
"""


class StartHooks:
    def __init__(
        self,
        health: HealthChecks,
        clock: Clock,
        tasks: TaskOwner,
        unanswered: Callable[[], Sequence[str]],
        *,
        listens: bool,
    ) -> None:
        """The `unanswered` callback lists the webhook requests whose response is overdue. `listens` says
        whether the server serves HTTP. If it does not, the hooks that only HTTP clients need are skipped.
        """
        self.obstacle = ""
        """The most recent hook error, prefixed with the hook's name."""
        self._reported: LruCache[str, None] = LruCache(64)
        self._tasks = tasks
        self._unanswered = unanswered
        self._pending = dict.fromkeys(
            hook for hook in PostStartHook if listens or hook not in _HTTP_ONLY_HOOKS
        )
        self._clock = clock
        self._done = asyncio.Event()
        self._log = get_logger(__name__)
        for hook in self._pending:
            for name in (hook, *_HOOK_ALIASES.get(hook, ())):
                health.add(f"poststarthook/{name}", partial(self._health_error_if_hook_pending, hook))
        health.add(
            "informer-sync", partial(self._health_error_if_hook_pending, PostStartHook.DEFINITIONS), "readyz"
        )
        if listens:
            health.add(
                "autoregister-completion",
                partial(self._health_error_if_hook_pending, PostStartHook.API_SERVICES),
            )

    def _health_error_if_hook_pending(self, name: PostStartHook) -> str:
        return "not finished" if name in self._pending else ""

    async def run(self, name: PostStartHook, *works: Work) -> None:
        """Runs the steps of a hook in order. Blocks for as long as the store is unavailable."""
        for work in works:
            try:
                async with self._timeout_on_hung_webhook(name):
                    is_done = await self._run_with_retries(name, work, _STARTUP_ATTEMPTS)
            except TimeoutError:
                is_done = False
            if not is_done:
                self._tasks.start(self._run_with_retries(name, work, math.inf), name=name)
        self._pending.pop(name, None)
        if not self._pending:
            self._done.set()

    async def wait(self) -> None:
        """Wait until all hooks have finished."""
        await self._done.wait()

    async def _run_with_retries(self, name: PostStartHook, work: Work, refusals: float) -> bool:
        """Retries ``work`` and returns whether it succeeded. Gives up after ``refusals`` failures."""
        attempt = 0
        while True:
            try:
                await work()
            except (ApiError, StorageError, StoreError) as error:
                self._report_error(name, str(error))
                # A failure during a store outage does not count.
                refusals -= not is_store_outage(error)
                if not refusals:
                    return False
            else:
                return True
            await self._clock.sleep(_RETRY.delay(attempt))
            attempt += 1

    @asynccontextmanager
    async def _timeout_on_hung_webhook(self, name: PostStartHook) -> AsyncIterator[None]:
        """Interrupts the ``with`` block if a webhook stops responding. A fixed timeout would not work,
        because the post-start hook in the block can take a long time on a large store.
        """
        later = asyncio.get_running_loop().call_later
        timer: asyncio.TimerHandle

        def fail_if_webhook_unanswered() -> None:
            nonlocal timer
            if requests := self._unanswered():
                self._report_error(name, f"no answer to {requests[0]}")
                limit.reschedule(0)
            else:
                timer = later(WEBHOOK_SECONDS, fail_if_webhook_unanswered)

        async with asyncio.timeout(None) as limit:
            timer = later(WEBHOOK_SECONDS, fail_if_webhook_unanswered)
            try:
                yield
            finally:
                timer.cancel()

    def _report_error(self, name: PostStartHook, error: str) -> None:
        """Records a hook error. Each distinct error is logged only once."""
        self.obstacle = f"{name}: {error}"
        if self.obstacle not in self._reported:
            self._reported[self.obstacle] = None
            self._log.warning("post-start hook failed and will be retried", hook=name, error=error)
