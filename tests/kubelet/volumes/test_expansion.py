import asyncio
from types import SimpleNamespace

import msgspec

from kube.api.types.core_v1 import Pod
from kube.kubelet.volumes.expansion import CHECK_INTERVAL_SECONDS, LocalVolumeExpander
from tests.clock import FakeClock


async def test_a_local_volume_is_checked_periodically_even_if_the_clock_steps_back():
    specs = {"a": {"volumeName": "pv"}, "pv": {"local": {"path": "/data"}, "capacity": {"storage": "1Gi"}}}
    client = SimpleNamespace(
        get=lambda kind, name, **_: asyncio.sleep(0, msgspec.convert({"spec": specs[name]}, kind))
    )
    clock = FakeClock()
    expander = LocalVolumeExpander(client, SimpleNamespace(clock=clock))
    pod = msgspec.convert(
        {"spec": {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "a"}}]}}, Pod
    )
    for now, checked in ((5000, 5000), (5001, 5000), (1000, 1000)):
        clock.set_now(now)
        assert await expander.sync(pod) == checked + CHECK_INTERVAL_SECONDS
