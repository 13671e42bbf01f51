"""References to variables can't fill the memory."""

import pytest

from kube import Cluster

DOUBLING = [
    {"name": "V0", "value": "ab"},
    *({"name": f"V{n + 1}", "value": f"$(V{n})$(V{n})"} for n in range(26)),
]


@pytest.mark.long
@pytest.mark.parametrize("fields", [{"env": DOUBLING}, {"env": DOUBLING[:20], "args": ["a$(V19)"] * 99}])
async def test_a_container_whose_references_expand_too_far_does_not_start(fields):
    async def work(pod):
        pass

    spec = {"containers": [{"name": "a", "image": "work", **fields}]}
    async with Cluster(programs={"work": work}) as cluster:
        await cluster.client.create(
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec}
        )
        await cluster.client.wait_for("pod/a", lambda pod: "expand to more than 8 MiB" in str(pod.status))
