"""A scheduler with its nodes and pods, and the caches of what else it reads, for tests of plugins."""

import random
from collections import defaultdict

from msgspec.structs import replace

from kube.client.cache.store import Indexer
from kube.scheduler.framework.profile import Profile
from kube.scheduler.scheduler import Scheduler


def labelled(each, labels, namespace="default", **metadata):
    return replace(each, metadata=replace(each.metadata, labels=labels, namespace=namespace, **metadata))


class SmallCluster:
    def __init__(self, seed=0, profile=None):
        self.chance = random.Random(seed)
        self.caches = defaultdict(Indexer)
        """By kind; those that the scheduler has asked for are there."""
        self.scheduler = Scheduler(
            random.Random(seed), profiles=(profile or Profile(),), lister=self.caches.__getitem__
        )
        self.nodes = {}
        self.placed = {}
        """The pods of each node."""

    def put_node(self, each):
        name = each.metadata.name
        self.scheduler.node_changed(self.nodes.get(name), each, 0.0)
        self.nodes[name] = each
        self.placed.setdefault(name, [])

    def drop_node(self, name):
        """The pods of a node go first."""
        for each in tuple(self.placed[name]):
            self.remove(each, name)
        del self.placed[name]
        self.scheduler.node_changed(self.nodes.pop(name), None, 0.0)

    def place(self, each, name):
        each = replace(each, spec=replace(each.spec, node_name=name))
        self.scheduler.pod_changed(None, each, 0.0)
        self.placed[name].append(each)

    def remove(self, each, name):
        self.placed[name].remove(each)
        self.scheduler.pod_changed(each, None, 20.0)

    def replace(self, old, new, name):
        self.placed[name][self.placed[name].index(old)] = new
        self.scheduler.pod_changed(old, new, 20.0)

    def put(self, each):
        """Another object than a node or a pod comes or changes."""
        cache = self.caches[type(each)]
        cache.put(each)
        cache.advance_version(str(int(cache.resource_version or 0) + 1))

    def judged(self, each, plugin):
        """For each node the message of its rejection, or else the plugin's score from 0 to 100."""
        return {
            found.name: found.scores.get(plugin, 0) if found.scores else found.status.message
            for found in self.scheduler.explain(each).nodes
        }
