"""Compares a cluster that imports its scheduler on demand with one whose process has imported it already."""

import json
import subprocess
import sys

import pytest

PROGRAM = """
import asyncio, json, sys, threading
from kube import Cluster
if sys.argv[2] == "imported":
    import kube.actors.scheduler.actor

def report(event, arguments):
    if event == "import" and arguments[0] == "numpy" and threading.current_thread() is threading.main_thread():
        seen["has blocked the loop"] = True

def list_watches(cluster):
    watches = cluster.loopback.instance.backend.open_watches.values()
    return sorted(each.resource.plural for each in watches if each.user.username == "system:kube-scheduler")

def list_series(text):
    return sorted(line for line in text.decode().splitlines() if "scheduler_" in line[:20])

async def create_pods(cluster):
    for name, cpu in (("fits", "1m"), ("huge", "9999")):
        container = {"name": "a", "image": "a", "resources": {"requests": {"cpu": cpu}}}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": [container]}}
        await cluster.client.create(pod)

async def list_decisions(cluster):
    events = await cluster.client.list("events", field_selector="reportingComponent=default-scheduler")
    return sorted({(each.involved_object.name, each.reason) for each in events})

async def settle(cluster):
    await create_pods(cluster)
    await cluster.settled(0.5)
    return await list_decisions(cluster)

async def advance(cluster):
    await create_pods(cluster)
    await cluster.advance("1s")
    return await list_decisions(cluster)

async def restart(cluster):
    await cluster.stop_component("scheduler")
    await create_pods(cluster)
    await cluster.start_component("scheduler")
    return (await cluster.client.wait_for("pods", "fits", lambda pod: pod.spec.node_name)).metadata.name

async def scrape(cluster):
    from kube.client.http.transport import HTTPTransport
    transport = HTTPTransport(cluster.kubeconfig().connection())
    series = list_series(await transport.get_raw("/metrics"))
    await transport.aclose()
    return series

async def render(cluster):
    return list_series(cluster.metrics.render())

async def explain(cluster):
    from kube.api.types.core_v1 import Container, Pod, PodSpec
    explain = await asyncio.to_thread(lambda: __import__("kube.actors").actors.Explain)
    pod = Pod(spec=PodSpec(containers=(Container(name="a", image="a"),), scheduler_name="default-scheduler"))
    return type(await cluster.system.lookup("/scheduler").ask(explain(pod), timeout=30)).__name__

async def flood(cluster):
    may_import = threading.Event()
    sys.addaudithook(lambda event, arguments: event == "import" and arguments[0] == "numpy" and may_import.wait())
    spec = {"containers": [{"name": "a", "image": "a"}]}
    is_throttled = []
    for number in range(100):
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"p{number}"}, "spec": spec}
        await cluster.client.create(pod)
        is_throttled.append("scheduler" in cluster.system.backpressure.throttled_writes)
    may_import.set()
    await cluster.client.wait_for("pods", "p99", lambda pod: pod.spec.node_name)
    await cluster.settled(0.1)
    backlogs = [each for each in cluster.system.backpressure.get_throttle("pods").backlogs if each.stage == "scheduler"]
    return {"at 50 pods": is_throttled[49], "at 100 pods": is_throttled[99], "afterwards": bool(backlogs)}

async def main():
    async with Cluster(nodes=2, listen=("127.0.0.1", 0)) as cluster:
        await cluster.settled(0.05)
        assert ("numpy" in sys.modules) == (sys.argv[2] == "imported")
        seen["watches"] = list_watches(cluster)
        sys.addaudithook(report)
        seen["result"] = await globals()[sys.argv[1]](cluster)

seen = {}
asyncio.run(main())
print(json.dumps(seen))
"""


def observe(action, mode):
    command = [sys.executable, "-c", PROGRAM, action, mode]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize("action", ["settle", "advance", "restart", "scrape", "render", "explain"])
def test_a_client_sees_the_same_if_the_scheduler_is_imported_late(action):
    seen = observe(action, "deferred")
    assert seen["result"]
    assert seen == observe(action, "imported")


def test_many_pods_that_wait_for_the_import_throttle_new_ones():
    assert observe("flood", "deferred")["result"] == {
        "at 50 pods": False,
        "at 100 pods": True,
        "afterwards": False,
    }
