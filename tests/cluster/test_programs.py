"""How a cluster connects programs to its API, its volumes and the host."""

import asyncio

import pytest

from kube import ApiError, Cluster, ImageRule
from kube.client.interface import ApiRequest
from kube.client.kubeconfig import kubeconfig
from kube.cluster.pod_backend import PodBackend
from kube.cri.interface import ContainerConfig, PodSandboxConfig, RuntimeUnavailableError
from tests.cluster.harness import build_running_pod, create_cluster, on_virtual_time, open_virtual_store
from tests.cri.programs.workloads import build_pod, idle
from tests.platforms import needs

BARE = {"controllers": (), "scheduler": False, "replicas": 1}
PROGRAMS = {"web": idle}
RECORDED = b"/kube-actors/programs-recorded"
LISTEN = ("127.0.0.1", 0)


@on_virtual_time
async def test_a_program_needs_its_token_and_a_running_cluster(tmp_path):
    async with create_cluster(nodes=0) as cluster:
        backend = PodBackend(cluster.loopback, tmp_path / "missing")
        request = ApiRequest(verb="list", resource=cluster.reader.resource("pods"))
        with pytest.raises(ApiError, match="Unauthorized"):
            await backend.call(request, None, [])
    with pytest.raises(ApiError, match="not running"):
        await backend.call(request, None, [])


@on_virtual_time
async def test_a_private_cluster_on_virtual_time_neither_checks_nor_records_nor_serves_a_process(tmp_path):
    rule = ImageRule(image="web", app="missing:app", directory=str(tmp_path / "missing"))
    async with create_cluster(nodes=0, programs=[rule]) as cluster:
        assert (cluster.url, list(await cluster.client.list("runtimeclasses"))) == ("", [])


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"programs": PROGRAMS}, set()),
        ({"listen": LISTEN, "load_balancers": True}, {"node-takeovers"}),
        ({"programs": PROGRAMS, "listen": LISTEN}, {"node-takeovers", "program-limits"}),
        ({"programs": PROGRAMS, "etcd_listen": LISTEN}, {"node-takeovers", "program-limits"}),
    ],
)
async def test_only_a_cluster_that_other_processes_can_join_watches_for_them(settings, expected):
    async with Cluster(**BARE, **settings) as cluster:
        assert {
            name for name in ("node-takeovers", "program-limits") if cluster.system.lookup(f"/{name}")
        } == expected
        assert bool(cluster.system.lookup("/service-routes")) == ("programs" in settings)
        assert await cluster.store.get(RECORDED) is None
        assert len(await cluster.client.list("runtimeclasses")) == ("program-limits" in expected)


@needs.namespaces
async def test_programs_on_real_nodes_have_no_limits_to_report():
    async with Cluster(**BARE, nodes=0, runtime="process", programs=PROGRAMS, listen=LISTEN) as cluster:
        assert cluster.system.lookup("/program-limits") is None


@pytest.mark.parametrize("port", ["0:30080/udp", "0:node-0:30080"])
async def test_programs_can_publish_neither_udp_nor_the_port_of_one_node(port):
    with pytest.raises(RuntimeUnavailableError, match=r"cannot publish .* simulated"):
        async with Cluster(**BARE, programs=PROGRAMS, publish=[port]):
            pass


@on_virtual_time
async def test_an_inferred_record_stays_deleted():
    pod = build_running_pod("web", "elsewhere", container_id="other://program-1")
    async with open_virtual_store() as store:
        async with create_cluster(
            store=store, nodes=0, controllers=["serviceaccount"], manifests=pod
        ) as cluster:
            await cluster.client.update_status(pod)
        for expected in (1, 0):
            async with create_cluster(store=store, nodes=0) as cluster:
                assert len(await cluster.client.list("runtimeclasses")) == expected
                await cluster.client.delete_collection("runtimeclasses")


async def test_a_start_without_programs_leaves_their_volumes_alone(tmp_path):
    (tmp_path / "nodes/persistent_volumes").mkdir(parents=True)
    async with Cluster(**BARE, data_dir=tmp_path) as cluster:
        assert cluster.system.lookup("/program-volume-reclaimer") is None


@on_virtual_time
async def test_a_node_does_not_simulate_an_image_for_which_a_later_peer_has_a_program():
    async with (
        open_virtual_store() as store,
        create_cluster(store=store, controllers=["*"]) as cluster,
        create_cluster(store=store, nodes=0, programs=PROGRAMS),
    ):
        await cluster.client.create(build_pod(spec={"nodeName": "node-0"}))
        await cluster.client.wait_for("pod/web", lambda pod: "needs a program" in str(pod.status))
        assert await store.get(RECORDED) == b""


async def test_a_coroutine_that_a_real_node_starts_connects_over_https(tmp_path):
    async def count_nodes(pod):
        return 10 + len(await pod.client.list("nodes"))

    async with Cluster(**BARE, programs={"web": count_nodes}, listen=LISTEN) as cluster:
        kubeconfig.write(tmp_path / "config", cluster.kubeconfig())
        runner, exits = cluster.nodes["node-0"].nodes.programs, asyncio.Queue()
        rule = ImageRule(image="web", run=count_nodes, environment={"KUBECONFIG": str(tmp_path / "config")})
        sandbox = PodSandboxConfig("web", "uid", "default")
        await runner.start(rule, sandbox, ContainerConfig("web", "web", "web"), exits.put_nowait)
        assert await exits.get() == 11
