"""A key can wait in the queue for longer than its object exists."""

import pytest
from stepping import Stepper


@pytest.mark.parametrize(
    "name",
    [
        "clusterrole-aggregation",
        "csrapproving",
        "csrcleaner",
        "endpoint",
        "endpointslice",
        "endpointslicemirroring",
        "garbagecollector",
        "legacy-serviceaccount-token-cleaner",
        "local-path-provisioner",
        "namespace",
        "persistentvolume-binder",
        "pv-protection",
        "pvc-protection",
        "serviceaccount-token",
        "taint-eviction",
        "tokencleaner",
        "ttl-after-finished",
        "volumeattributesclass-protection",
        "cronjob",
        "daemonset",
        "deployment",
        "job",
        "replicaset",
        "statefulset",
    ],
)
async def test_the_key_of_a_deleted_object_is_dropped(name):
    stepper = Stepper(name)
    assert [await stepper.reconcile(key) for key in ("gone", "default/gone")] == ["", ""]
