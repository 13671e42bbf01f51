"""DynamicResources, for devices that belong to one node.

The cluster has ``device_claims`` by name, and in ``free_devices`` the size of each free device by node and name. The
class ``size-N`` has the devices of at least this size.
"""

from itertools import combinations

from kube.scheduler.framework.status import unresolvable
from oracle.model import Model, in_proportion

MOST_ALTERNATIVES = 8


def allocations(requests, free):
    """All ways to serve the requests, the preferred one first: the score, and the devices that are left."""
    if not requests:
        yield 0, free
        return
    first, *others = requests
    for place, wanted in enumerate(first.first_available or (first.exactly,)):
        least = int(wanted.device_class_name.removeprefix("size-"))
        for taken in combinations([name for name, size in free.items() if size >= least], wanted.count):
            rest = {name: size for name, size in free.items() if name not in taken}
            for score, left in allocations(others, rest):
                yield score + (MOST_ALTERNATIVES - place if first.first_available else 0), left


def allocation(pod, node, cluster):
    claims = [cluster.device_claims[each.resource_claim_name] for each in pod.spec.resource_claims]
    requests = [request for claim in claims for request in claim.spec.devices.requests]
    return next(allocations(requests, cluster.free_devices.get(node.metadata.name, {})), None)


class DynamicResources(Model):
    weight = 2

    def filter(self, pod, node, cluster):
        if pod.spec.resource_claims and allocation(pod, node, cluster) is None:
            return unresolvable("cannot allocate all claims")
        return None

    def is_scored(self, pod, cluster):
        return bool(pod.spec.resource_claims)

    def score(self, pod, node, fitting, cluster):
        return allocation(pod, node, cluster)[0]

    def normalize(self, scores):
        return in_proportion(scores)

    def reserve(self, pod, node, cluster):
        if pod.spec.resource_claims:
            cluster.free_devices[node.metadata.name] = allocation(pod, node, cluster)[1]
