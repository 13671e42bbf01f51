"""The condition Unused of a bound claim follows the pods that need it."""

import pytest
from claims import claim, user, volume
from msgspec.structs import replace

from kube.api.types.core_v1 import PersistentVolumeClaim, Pod
from kube.apimachinery.meta.accessor import find_condition


@pytest.mark.no_decoys
async def test_a_bound_claim_says_whether_a_pod_needs_it(cluster):
    client = cluster.client

    async def becomes(status, reason):
        async def check():
            found = find_condition(
                (await client.get(PersistentVolumeClaim, "data")).status.conditions, "Unused"
            )
            return found and (found.status, found.reason) == (status, reason) and found.last_transition_time

        await cluster.until(check, reason)

    cluster.run("pvc-protection", "persistentvolume-binder")
    await client.create(claim("waiting", "9Gi"))
    await client.create(volume())
    await client.create(claim())
    await becomes("True", "NoPodsUsingPVC")
    pod = await client.create(user("first", "data"))  # it counts although it has no node
    await becomes("False", "PodUsingPVC")
    await client.update_status(replace(pod, status=replace(pod.status, phase="Succeeded")))
    await becomes("True", "NoPodsUsingPVC")
    await client.create(user("second", "data"))
    await becomes("False", "PodUsingPVC")
    await client.delete(Pod, "second")
    await becomes("True", "NoPodsUsingPVC")
    assert not (await client.get(PersistentVolumeClaim, "waiting")).status.conditions
