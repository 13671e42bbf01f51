"""The users of a simulated cluster. A seed decides their actions."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from math import inf
from typing import Any, Final

from kube.api.resources import build_builtin_resource_table
from kube.apimachinery.errors import ApiError, ignoring_errors, is_already_exists
from kube.base.chance import SeededRandom
from kube.client.typed import PropagationPolicy, TypedClient
from tests.simulation.cluster.cluster import SimulatedCluster
from tests.simulation.trace import Trace

NAMESPACES: Final = ("default", "default", "blue")
"""``default`` always exists; the other one is created and deleted."""
DOUBT: Final = 10.0
"""A request that failed may still be carried out within this many seconds."""

Action = Callable[["Users"], Awaitable[str | None]]
"""Returns the name under which it is counted, or None if there was nothing to do. Raises ApiError."""


class Users:
    """Does one action after the other. Refusals are normal, because others change and delete the same
    objects.
    """

    def __init__(
        self,
        cluster: SimulatedCluster,
        chance: SeededRandom,
        trace: Trace,
        *,
        pause: float,
        kinds: Sequence[type],
        actions: Sequence[tuple[int, Action]],
    ) -> None:
        """``pause``: the longest pause between two actions, in seconds. ``kinds``: the workloads that they create,
        more often if a kind is there twice. Each action has a weight.
        """
        self.cluster = cluster
        self.client = TypedClient(
            cluster.loopback.admin_transport(),
            resources=build_builtin_resource_table(cluster.config.runtime_config),
        )
        self.chance = chance
        self.trace = trace
        self.kinds = kinds
        self.stopping = False
        self.cordoned: dict[str, None] = {}
        """The nodes on which the users allow no new pods for the moment."""
        self._pause = pause
        self._actions = [action for weight, action in actions for _ in range(weight)]
        self._deletions: dict[tuple[type, str, str], float] = {}
        """Until when a user's request may still delete an object, by kind, namespace and name."""

    async def run(self) -> None:
        """Act until ``stopping`` is set."""
        while not self.stopping:
            action = self.chance.choice(self._actions)
            try:
                done = await action(self)
            except ApiError as error:
                self.trace.event("refused", action.__name__, error.code, error.reason)
            else:
                if done is not None:
                    self.trace.fault(done)
            await asyncio.sleep(self._pause * self.chance.random())

    def is_deleting(self, kind: type, namespace: str, name: str) -> bool:
        """Whether the object may disappear because a user has asked for it."""
        return self._deletions.get((kind, namespace, name), -inf) > asyncio.get_running_loop().time()

    async def delete(
        self, kind: type, namespace: str, name: str, policy: PropagationPolicy = "Background"
    ) -> None:
        self._deletions[kind, namespace, name] = inf
        try:
            await self.client.delete(kind, name, namespace=namespace, propagation_policy=policy)
        except ApiError:
            self._deletions[kind, namespace, name] = asyncio.get_running_loop().time() + DOUBT
            raise
        del self._deletions[kind, namespace, name]

    async def ensure(self, *objects: Any) -> None:
        """Create the objects that do not exist yet."""
        for each in objects:
            with ignoring_errors(is_already_exists):
                await self.client.create(each)

    async def insist(self, request: Callable[[], Awaitable[Any]]) -> None:
        """Repeat a request until the API server has carried it out or refused it."""
        while True:
            try:
                await request()
                return
            except ApiError as error:
                if error.code < 500:
                    return
                await asyncio.sleep(1.0)
