"""The whole cluster under mixed faults, with every promise of every run checked (see
tests.simulation.cluster.run).

``make sim`` runs more seeds.
"""

import pytest

from tests.repetitions import sample
from tests.simulation.seeds import Elsewhere, run_twice

SEEDS = sample(25, of=50)
SIZE = 25
"""The number of seeds for one process."""
EVERY = 5
"""One seed in so many runs again under another PYTHONHASHSEED. ``make sim`` repeats every seed."""

KINDS = ("Deployment", "DaemonSet", "StatefulSet", "Job", "Service", "Namespace", "Node")
FLOORS = {
    **{f"{kind} created": 10 for kind in KINDS},
    **{f"{kind} deleted": 1 for kind in KINDS},
    **dict.fromkeys(("Deployment scaled", "Deployment updated", "Deployment rolled back", "Job scaled"), 10),
    **dict.fromkeys(
        ("DaemonSet updated", "StatefulSet updated", "Node cordoned", "Pods created and patched at once"), 10
    ),
    **dict.fromkeys(("Service updated", "Pod put on a node"), 1),
    **dict.fromkeys(("CronJob created", "HorizontalPodAutoscaler created"), 5),
    **dict.fromkeys(("PodDisruptionBudget created", "Endpoints created"), 5),
    "Pod evicted": 10,
    **dict.fromkeys(("Node reserved", "Disk used", "Account created", "Certificate asked for"), 1),
    "protection checked": 10,
    **dict.fromkeys(("Pod with claims created", "devices checked"), 5),
    **dict.fromkeys(("watch late", "watches broken", "watch resumed", "request slow"), 20),
    **dict.fromkeys(
        ("request lost", "request refused", "answer lost", "component cut off", "connection healed"), 10
    ),
    **dict.fromkeys(("component stopped", "component started", "crash of controller-manager"), 10),
    **dict.fromkeys(("crash of scheduler", "crash of kubelet-node-", "leader moved"), 1),
    **dict.fromkeys(("crash of api-server", "crash of store-"), 5),
    **dict.fromkeys(("node died", "node returned", "node cut off"), 10),
    "pods checked": 500,
    "rollouts checked": 100,
    "removals checked": 50,
    "cron jobs checked": 5,
    "containers checked": 100,
    "stateful sets checked": 10,
}
"""How often each thing must at least happen in these runs: a run without faults proves nothing."""


@pytest.mark.long
@pytest.mark.parametrize("first", range(1, SEEDS + 1, SIZE))
def test_the_cluster_keeps_its_invariants(first: int) -> None:
    with Elsewhere(0, "cluster") as one, Elsewhere(first, "cluster") as other:
        result = run_twice(range(first, first + SIZE), one, other, every=EVERY)
    assert not result.failures, "\n".join(failure.words for failure in result.failures)
    assert result.ran == len(result.digests) == result.again * EVERY == SIZE
    missed = {name: (result.counts.get(name, 0), floor) for name, floor in FLOORS.items()}
    assert not {name: each for name, each in missed.items() if each[0] < each[1]}
