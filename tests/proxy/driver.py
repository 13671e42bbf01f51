"""A change tracker and a proxier that get one change after the other."""

from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.settings import ProxierSettings
from tests.proxy.objects import endpoint

SETTINGS = ProxierSettings("IPv4", "10.244.0.0/16", ("10.96.0.0/12",), ("192.0.2.1",))
IP = "10.96.0.10"
"""The ClusterIP of the services that tests make by default."""


def here(ip):
    """A ready endpoint on the node of the tests."""
    return endpoint(ip, "here")


class Proxy:
    def __init__(self, node, proxier):
        self.node = node
        self.tracker = ChangeTracker("IPv4", "here")
        self.proxier = proxier
        self.now = 0.0
        self._objects = {}

    async def set(self, *objects):
        """Create or update the objects."""
        for each in objects:
            key = each.kind, each.metadata.name
            old, self._objects[key] = self._objects.get(key), each
            change = (
                self.tracker.on_service_changed
                if each.kind == "Service"
                else self.tracker.endpoint_slice_changed
            )
            change(old, each)
        self.now += 10
        await self.proxier.sync(self.tracker.pop_changes(), SETTINGS, self.now)
