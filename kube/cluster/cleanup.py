"""The order in which the parts of a cluster stop."""

from contextlib import AsyncExitStack


class ClusterCleanup:
    """Each part registers its cleanup in one of these stages when it starts.

    The stages run from top to bottom, even if one fails. Within a stage, what started last stops first.
    """

    def __init__(self) -> None:
        self.background = AsyncExitStack()
        """The dashboard, unfinished changes, and the steps of the start that are still blocked."""
        self.pods = AsyncExitStack()
        self.application = AsyncExitStack()
        """The host's actors. Like the pods, they can still use the client and the store."""
        self.membership = AsyncExitStack()
        """After this stage, the cluster no longer counts as running."""
        self.api = AsyncExitStack()
        """Ends before the Leases are released, or another process could become leader through this API server."""
        self.actors = AsyncExitStack()
        self.resources = AsyncExitStack()
        """What the actors have used, such as the containers and the store."""

    async def run(self) -> None:
        async with AsyncExitStack() as stages:
            for stage in reversed(vars(self).values()):
                stages.push_async_exit(stage)
