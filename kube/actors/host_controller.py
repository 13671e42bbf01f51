"""Puts a user's controller class behind the boundary for the host's code."""

import math
from collections.abc import Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from kube.base.callbacks import call_host_function
from kube.base.concurrency.host_tasks import call_async_host_function
from kube.client.workqueue import Result
from kube.controllers.framework.interface import ManagedController, Watch


class GuardedController:
    """Checks the results of a controller's methods, and forwards all other attributes."""

    def __init__(self, controller: ManagedController) -> None:
        self._controller = controller

    def __getattr__(self, name: str) -> Any:
        return getattr(self._controller, name)

    def watches(self) -> Sequence[Watch[Any]]:
        return [
            watch
            if watch.keys is None
            else replace(watch, keys=partial(call_host_function, _get_keys, watch.keys))
            for watch in self._controller.watches()
        ]

    async def reconcile(self, key: str) -> Result:
        result: object = await call_async_host_function(self._controller.reconcile, key)
        if not isinstance(result, Result) or math.isnan(result.requeue_after or 0):
            raise TypeError(
                f"reconcile must return Result() or Result(requeue_after=SECONDS), not {result!r}"
            )
        return result


def _get_keys(function: Any, old: object, new: object) -> list[str]:
    found = function(old, new) or ()
    keys = [found] if isinstance(found, str) else list(found)
    if not all(isinstance(key, str) for key in keys):
        raise TypeError(f"the function of a Watch must return strings, not {keys!r}")
    return keys
