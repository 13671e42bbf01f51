"""Observes leader election Leases, for processes that do not take part in the election."""

from collections.abc import Callable

from kube.api.types.coordination_v1 import Lease
from kube.apimachinery.errors import ApiError, is_not_found
from kube.base.clock import Clock
from kube.client.leaderelection.candidate import ElectionConfig, LeaseCandidateState
from kube.client.typed import TypedClient


class LeaseObserver:
    """Polls the Leases in one namespace. Like a candidate, it uses its own clock to measure how long a Lease
    has been unchanged.
    """

    def __init__(
        self,
        client: TypedClient,
        clock: Clock,
        elapsed: Callable[[], float],
        *,
        namespace: str,
        config: ElectionConfig,
    ) -> None:
        self._client = client
        self._clock = clock
        self._elapsed = elapsed
        self._namespace = namespace
        self._config = config

    async def wait_for_lease_state(
        self, name: str, *, held: bool, meanwhile: Callable[[], None] = lambda: None
    ) -> None:
        """Waits until the Lease has a holder (``held=True``) or is free (``held=False``). Calls the
        ``meanwhile`` callback between polls.

        While the API server is unreachable, the last observed Lease is used.
        """
        seen = LeaseCandidateState("observer", self._config)
        while await self._is_lease_held(name, seen) != held:
            meanwhile()
            await self._clock.sleep(self._config.retry_period)

    async def _is_lease_held(self, name: str, seen: LeaseCandidateState) -> bool:
        try:
            seen.record_lease_read(
                await self._client.get(Lease, name, namespace=self._namespace), self._elapsed()
            )
        except ApiError as error:
            if is_not_found(error):
                return False
        return not seen.can_acquire(self._elapsed())

    async def list_lease_names(self, prefix: str) -> list[str]:
        """Returns the names of the Leases that start with ``prefix``. Raises ApiError."""
        found = await self._client.list(Lease, namespace=self._namespace)
        return [name for lease in found.items if (name := lease.metadata.name).startswith(prefix)]
