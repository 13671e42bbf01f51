"""``kube kubelet`` with many simulated nodes, on this project's control plane and on Kubernetes'."""

from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from kube.testing import BlockingClient, KubeServer
from tests.e2e.harness import READY, kube, said
from tests.platforms import needs
from tests.real_control_plane import real_control_plane, running_kubelet
from tests.testing.existing_cluster.project import build, build_workload

pytestmark = [pytest.mark.long, needs.signals]
KEY = "kube-actors.dev/simulated"
NO_LOAD_BALANCERS = "node.kubernetes.io/exclude-from-external-load-balancers"
SIMULATION = """
nodes: [{name: web, count: 2, zones: [a, b]}, {name: db, capacity: {cpu: 2}}]
pods: [{image: web, script: {logs: scripted}}]
failures: [{kind: power, node: web-1, at: 6s, for: 1s}, {kind: partition, node: web-0, at: 2s, for: 1s}]
"""


@pytest.fixture(scope="module", params=["kube-actors", "kubernetes"])
def plane(request, tmp_path_factory):
    """Neither allocates pod CIDRs."""
    with ExitStack() as parts:
        if request.param == "kubernetes":
            path = parts.enter_context(real_control_plane(tmp_path_factory.mktemp("kubernetes")))
        else:
            path = parts.enter_context(
                KubeServer(nodes=0, controllers=("*", "-node-ipam-controller"))
            ).kubeconfig
        client = parts.enter_context(BlockingClient.from_kubeconfig(path))
        yield SimpleNamespace(client=client, path=path, is_real=request.param == "kubernetes")


def refuse(plane, home, *flags):
    with kube(home, "kubelet", f"--kubeconfig={plane.path}", "--port=0", *flags) as process:
        output = process.communicate()[0]
    assert process.returncode
    return output


def list_names(client, kind, **options):
    return sorted(each.metadata.name for each in client.list(kind, **options))


def test_the_nodes_of_a_file_run_its_scripts_and_failures_and_are_removed(plane, tmp_path):
    client = plane.client
    (tmp_path / "fleet.yaml").write_text(SIMULATION)
    client.create(build_workload("DaemonSet", "web"))
    with running_kubelet(plane.path, tmp_path, "--simulation=fleet.yaml"):
        assert list_names(client, "nodes") == ["db-0", "web-0", "web-1"]
        client.wait_for("daemonset/web", lambda it: it.status.number_ready == 3, timeout=READY)
        pods = {each.spec.node_name: each for each in client.list("pods")}
        assert len({each.status.pod_ip for each in pods.values()}) == 3
        assert client.logs(pods["db-0"]) == "scripted\n"
        client.wait_for(
            pods["web-1"], lambda it: it.status.container_statuses[0].restart_count, timeout=READY
        )
        for node in ("web-0", "web-1"):  # both have recovered
            client.create(
                build("Pod", node, spec={"nodeName": node, "containers": [{"name": "a", "image": "a"}]})
            )
            client.wait_for("pod", node, timeout=READY)
        client.delete("daemonset/web")
    assert list_names(client, "nodes") + list_names(client, "pods") == []
    assert not client.list("leases", namespace="kube-node-lease")


def test_host_network_pods_of_a_fleet_and_a_single_node_leave_a_service_its_real_pod(plane, tmp_path):
    client = plane.client

    def create_pod(node):
        spec = {"nodeName": node, "hostNetwork": True, "containers": [{"name": "a", "image": "a"}]}
        pod = build("Pod", node, spec=spec)
        pod["metadata"] |= {
            "labels": {"app": "exporter"},
            "annotations": {"sim.kube-actors.dev/logs": "hello"},
        }
        client.create(pod)

    client.create(
        build("Service", "exporter", spec={"selector": {"app": "exporter"}, "ports": [{"port": 9100}]})
    )
    client.create(build("Node", "real"))
    create_pod("real")
    client.patch(
        "pod/real", {"status": {"podIP": "192.0.2.7", "podIPs": [{"ip": "192.0.2.7"}]}}, subresource="status"
    )
    names = ("simulated-0", "simulated-1", "single")
    with (
        running_kubelet(plane.path, tmp_path, "--nodes=2"),
        running_kubelet(plane.path, tmp_path, "--node-name=single"),
    ):
        for name in names:
            create_pod(name)
        addresses = {client.wait_for("pod", name, timeout=READY).status.pod_ip for name in names}
        assert [each.startswith("127.") for each in addresses] == [False] * 3
        addresses.add("192.0.2.7")
        [found] = client.list("endpointslices", label_selector="kubernetes.io/service-name=exporter")
        client.wait_for(
            found, lambda it: {each.addresses[0] for each in it.endpoints} == addresses, timeout=READY
        )
        for name in names:
            node = client.get("node", name)
            assert node.status.node_info.kubelet_version == client.version()["gitVersion"]
            assert (NO_LOAD_BALANCERS in node.metadata.labels) == plane.is_real
            assert client.logs(name) == "hello\n"
    for name in ("real", "single"):
        client.delete("pod", name, grace_period_seconds=0)
    client.delete("service/exporter")
    client.delete_collection("nodes")


def test_nodes_beside_others_are_tainted_on_kubernetes_and_never_replace_them(plane, tmp_path):
    client = plane.client

    def is_tainted(name):
        return any(each.key == KEY for each in client.get("node", name).spec.taints)

    client.create(build("Node", "real-1", status={"nodeInfo": {"kubeletVersion": "v1.34.0"}}))
    assert "has a node real-1 already" in refuse(plane, tmp_path, "--nodes=2", "--node-name=real")
    if plane.is_real:
        client.create(build("Node", "real-2"))
        for name in ("real-1", "real-2"):
            assert f"has a node {name} already" in refuse(plane, tmp_path, f"--node-name={name}")
        client.delete("node/real-2")
    with (
        running_kubelet(plane.path, tmp_path, "--nodes=2"),
        running_kubelet(plane.path, tmp_path, "--nodes=1", "--node-name=free", "--no-taint"),
        running_kubelet(plane.path, tmp_path, "--node-name=single"),
    ):
        client.wait_for("node/single", "Ready", timeout=READY)
        assert [is_tainted(each) for each in ("simulated-0", "simulated-1", "single")] == [plane.is_real] * 3
        assert not is_tainted("free-0")
    assert list_names(client, "nodes") == ["real-1", "single"]
    client.delete_collection("nodes")


def test_a_killed_fleet_is_replaced_but_a_running_one_is_not(plane, tmp_path):
    with running_kubelet(plane.path, tmp_path, "--nodes=2") as first:
        assert "runs in another process" in refuse(plane, tmp_path, "--nodes=3")
        assert len(plane.client.list("nodes")) == 2
        first.kill()
    with running_kubelet(plane.path, tmp_path, "--nodes=3"):
        assert len(plane.client.list("nodes")) == 3
    assert not plane.client.list("nodes")


@pytest.mark.parametrize(
    ("simulation", "flags", "message"),
    [
        ("nodes: [{name: a, max: 3}]", (), "the group a has max or adopt"),
        ("nodes: [{name: a}]", ("--nodes=2",), "leave out --nodes"),
        ("failures: [{node: b, at: 1s}]", ("--nodes=2",), "matches no node"),
        ("{}", ("--program=a=b",), "only simulated pods"),
    ],
)
def test_what_a_fleet_cannot_do_is_refused_before_it_connects(tmp_path, simulation, flags, message):
    (tmp_path / "fleet.yaml").write_text(simulation)
    with kube(tmp_path, "kubelet", "--kubeconfig=missing", "--simulation=fleet.yaml", *flags) as process:
        said(process, message)
