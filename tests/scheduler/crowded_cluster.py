"""Random clusters in which pods must make room for more important ones."""

from equipped_cluster import random_disk
from msgspec.structs import replace
from random_cluster import NAMESPACES, SELECTORS, RandomCluster
from volume_objects import user

from kube.api.types.policy_v1 import PodDisruptionBudget, PodDisruptionBudgetSpec, PodDisruptionBudgetStatus
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds


class CrowdedCluster(RandomCluster):
    """Its pods have priorities and disks, and budgets protect some of them."""

    def __init__(self, seed):
        super().__init__(seed)
        self.has_local_rules = seed % 2 == 1
        """Preemption caches its results only for pods whose rules don't depend on other nodes."""
        self.budgets = {}
        for namespace in NAMESPACES:  # so that later changes are updates, which a cache misses most easily
            self.put_budget(namespace)
        for _ in range(6 * len(self.nodes)):
            self.place(self.random_pod(), self.chance.choice(sorted(self.nodes)))

    def random_pod(self):
        chance, made = self.chance, super().random_pod()
        volumes = user(**random_disk(chance)).spec.volumes if chance.random() < 0.3 else ()
        spec = replace(made.spec, priority=chance.choice((-5, 0, 0, 1, 10)), volumes=volumes)
        if self.has_local_rules:
            spec = replace(spec, affinity=None, topology_spread_constraints=(), volumes=())
        return replace(made, spec=spec)

    def place(self, each, name):
        started = time_from_unix_seconds(self.chance.randrange(10**9))
        super().place(replace(each, status=replace(each.status, start_time=started)), name)

    def change_each_input(self, kinds, rounds):
        """Yields one kind of pod again after each type of change, so that its cached results meet every one."""
        for _ in range(rounds):
            kind = self.chance.choice(kinds)
            yield kind
            self.change()
            yield kind
            for namespace in NAMESPACES:
                self.put_budget(namespace)
            yield kind

    def put_budget(self, namespace):
        chance = self.chance
        self.budgets[namespace] = PodDisruptionBudget(
            metadata=ObjectMeta(name="budget", namespace=namespace, resource_version=str(chance.random())),
            spec=PodDisruptionBudgetSpec(selector=chance.choice(SELECTORS)),
            status=PodDisruptionBudgetStatus(disruptions_allowed=chance.randint(0, 1)),
        )
        self.put(self.budgets[namespace])
