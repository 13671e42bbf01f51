"""A kubelet outside of the API server's process: its server, and the API server's way to it."""

import asyncio
import json
import ssl
from contextlib import AsyncExitStack

import aiohttp
import pytest
from aiohttp import web
from prometheus_client.parser import text_string_to_metric_families

from kube import Cluster
from kube.actors.runtime.system import ActorSystem
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Container, ExecAction, Node, Pod, PodSpec, Probe
from kube.api.types.rbac_v1 import ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.endpoints.pods import remote_ports
from kube.client.http.transport import HTTPTransport
from kube.cluster.nodes.standalone import start_node
from kube.kubelet.config import KubeletConfig
from kube.kubelet.node.status import build_initial_node
from kube.kubelet.server.streams import KubeletServer
from tests.platforms import needs

USERS = {"root": UserInfo(username="root", groups=("system:masters",)), "jane": UserInfo(username="jane")}
SCRIPT = "$ hostname\nweb-0\n"
pytestmark = pytest.mark.kube_cluster(nodes=0, listen=("127.0.0.1", 0), tokens=USERS)


@pytest.fixture
async def node(kube_cluster: Cluster):
    """The URL of a kubelet with a running pod, in an actor system of its own."""
    async with AsyncExitStack() as stack:
        transport = HTTPTransport(kube_cluster.kubeconfig().connection())
        stack.push_async_callback(transport.aclose)
        async with ActorSystem() as system:
            api = await start_node(system, transport, stack, KubeletConfig(node_name="far"), 0)
            await api.certified.wait()
            annotations = {"sim.kube-actors.dev/logs": "one\ntwo", "sim.kube-actors.dev/exec": SCRIPT}
            annotations["sim.kube-actors.dev/memory-usage"] = "64Mi"
            metadata = ObjectMeta(name="web", namespace="default", annotations=annotations)
            probe = Probe(exec=ExecAction(command=("true",)))
            spec = PodSpec(containers=(Container(name="main", image="web", readiness_probe=probe),))
            await kube_cluster.client.create(Pod(metadata=metadata, spec=spec))
            await kube_cluster.client.wait_for(Pod, "web", lambda pod: pod.status.phase == "Running")
            found = await kube_cluster.client.get(Node, "far")
            yield f"https://127.0.0.1:{found.status.daemon_endpoints.kubelet_endpoint.port}"


async def get(url: str, token: str = "root") -> tuple[int, str]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    async with (
        aiohttp.ClientSession(headers=headers) as session,
        session.get(url, ssl=context) as answer,
    ):
        return answer.status, await answer.text()


@pytest.mark.long
async def test_the_api_server_proxies_requests_to_the_kubelet(kube_cluster: Cluster, node: str):
    api = f"{kube_cluster.url}/api/v1"
    pod = f"{api}/namespaces/default/pods/web"
    assert await get(f"{pod}/log") == (200, "one\ntwo\n")
    assert await get(f"{pod}/log?tailLines=1&insecureSkipTLSVerifyBackend=true") == (200, "two\n")
    status, answer = await get(f"{pod}/log?previous=true")
    assert (status, json.loads(answer)["message"]) == (
        400,
        'previous terminated container "main" in pod "web" not found',
    )
    assert await get(f"{api}/nodes/far/proxy/healthz") == (200, "ok")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    async with (
        aiohttp.ClientSession(headers={"Authorization": "Bearer root"}) as session,
        session.ws_connect(
            f"{pod}/exec?command=hostname&stdout=true", protocols=("v5.channel.k8s.io",), ssl=context
        ) as socket,
    ):
        said = [message.data async for message in socket]
    assert b"\x01web-0\n" in said


@needs.special_files
async def test_the_proxy_reaches_the_ports_of_remote_pods(
    kube_cluster: Cluster, node: str, monkeypatch: pytest.MonkeyPatch
):
    """The connection leads through the kubelet's port-forward."""
    pod = f"{kube_cluster.url}/api/v1/namespaces/default/pods/web"
    with monkeypatch.context() as patient:
        # A busy machine may need more than the usual time.
        patient.setattr(remote_ports, "REFUSAL_SECONDS", 10.0)
        status, answer = await get(f"{pod}:80/proxy/")
    assert status == 503
    assert "no program answers at its port 80" in json.loads(answer)["message"]

    async def greet(request: web.BaseRequest) -> web.Response:
        return web.Response(text=f"hello from {request.path}")

    runner = web.ServerRunner(web.Server(greet))
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()

    async def connect(_kubelet: object, namespace: str, name: str, port: int):
        assert (namespace, name, port) == ("default", "web", 80)
        return await asyncio.open_connection(*runner.addresses[0])

    monkeypatch.setattr(KubeletServer, "connect", connect)
    for path in ("/a", "/b"):
        assert await get(f"{pod}:80/proxy{path}") == (200, f"hello from {path}")
    await runner.cleanup()


@pytest.mark.long
async def test_a_kubelet_delegates_authorization_to_the_api_server(node: str):
    assert await get(f"{node}/containerLogs/default/web/main") == (200, "one\ntwo\n")
    assert await get(f"{node}/nothing") == (404, "404 page not found\n")
    assert await get(f"{node}/pods", token="") == (401, "Unauthorized")
    assert await get(f"{node}/pods", token="guessed") == (401, "Unauthorized")
    assert await get(f"{node}/pods", token="jane") == (
        403,
        "Forbidden (user=jane, verb=get, resource=nodes, subresource(s)=[pods proxy])\n",
    )


async def test_logs_and_pods_can_only_be_read(kube_cluster: Cluster, node: str):
    await kube_cluster.add_node(KubeletConfig(node_name="near", unschedulable=True))
    near = f"{kube_cluster.url}/api/v1/nodes/near/proxy"
    async with aiohttp.ClientSession(headers={"Authorization": "Bearer root"}) as session:
        for url in (
            f"{node}/containerLogs/default/web/main",
            f"{node}/logs/",
            f"{near}/logs/",
            f"{near}/pods",
        ):
            async with session.post(url, ssl=False) as answer:
                assert (answer.status, answer.headers.get("Allow")) == (405, "GET"), url


@pytest.mark.long
async def test_the_kubelet_reports_resource_usage(kube_cluster: Cluster, node: str):
    """The API server passes on the answers of the kubelet's own server, which metrics-server asks directly."""
    await kube_cluster.add_node(KubeletConfig(node_name="near", unschedulable=True))
    for name, pods in (("far", ["web"]), ("near", [])):
        proxy = f"{kube_cluster.url}/api/v1/nodes/{name}/proxy"
        status, text = await get(f"{proxy}/stats/summary")
        summary = json.loads(text)
        assert (status, summary["node"]["nodeName"]) == (200, name)
        assert [pod["podRef"]["name"] for pod in summary["pods"]] == pods
        assert (await get(f"{proxy}/stats/other"))[0] == 404
        running = json.loads((await get(f"{proxy}/runningpods"))[1])
        assert [pod["metadata"]["name"] for pod in running["items"]] == pods
        assert await get(f"{proxy}/logs/") == (200, "<!doctype html>\n<pre>\n</pre>\n")
    assert json.loads((await get(f"{node}/stats/summary?only_cpu_and_memory=true"))[1])["node"].keys() == {
        *("nodeName", "startTime", "cpu", "memory")
    }
    used = {"container": "main", "namespace": "default", "pod": "web"}
    assert await sample(f"{node}/metrics/resource", "container_memory_working_set_bytes", used) == 64 << 20
    assert await sample(f"{node}/metrics/cadvisor", "container_memory_working_set_bytes", used) == 64 << 20
    assert await sample(f"{node}/metrics", "kubelet_running_pods", {}) == 1
    assert await sample(f"{node}/metrics", "kubelet_certificate_manager_server_ttl_seconds", {}) > 3600
    probe = {"probe_type": "Readiness", "result": "successful", "container": "main", "pod": "web"}
    assert await sample(f"{node}/metrics/probes", "prober_probe_total", probe) >= 1


async def sample(url: str, name: str, labels: dict[str, str]) -> float:
    _, text = await get(url)
    families = text_string_to_metric_families(text)
    samples = [each for family in families for each in family.samples if each.name == name]
    (found,) = [each.value for each in samples if each.labels.items() >= labels.items()]
    return found


async def test_statistics_need_rights_of_their_own(kube_cluster: Cluster, node: str):
    rules = (PolicyRule(verbs=("get",), api_groups=("",), resources=("nodes/stats",)),)
    await kube_cluster.client.create(ClusterRole(metadata=ObjectMeta(name="measuring"), rules=rules))
    role = RoleRef(api_group="rbac.authorization.k8s.io", kind="ClusterRole", name="measuring")
    jane = Subject(kind="User", api_group="rbac.authorization.k8s.io", name="jane")
    await kube_cluster.client.create(
        ClusterRoleBinding(metadata=ObjectMeta(name="jane"), role_ref=role, subjects=(jane,))
    )
    assert (await get(f"{node}/stats/summary", token="jane"))[0] == 200
    assert await get(f"{node}/metrics/resource", token="jane") == (
        403,
        "Forbidden (user=jane, verb=get, resource=nodes, subresource(s)=[metrics])\n",
    )


async def test_a_request_to_a_stopped_kubelet_gives_503(kube_cluster: Cluster):
    """The messages are upstream's."""
    async with AsyncExitStack() as stack:
        transport = HTTPTransport(kube_cluster.kubeconfig().connection())
        stack.push_async_callback(transport.aclose)
        async with ActorSystem() as system:
            await start_node(system, transport, stack, KubeletConfig(node_name="gone"), 0)
    found = await kube_cluster.client.get(Node, "gone")
    port = found.status.daemon_endpoints.kubelet_endpoint.port
    status, answer = await get(f"{kube_cluster.url}/api/v1/nodes/gone/proxy/healthz")
    why = f"dial tcp 127.0.0.1:{port}: connect: connection refused"
    assert (status, json.loads(answer)["message"]) == (503, f"error trying to reach service: {why}")


async def test_a_simulated_node_of_another_process_is_never_dialled(kube_cluster: Cluster):
    """Its address is invented, and may belong to another machine."""
    client = kube_cluster.client
    config = KubeletConfig(node_name="elsewhere", node_ip="10.0.0.10")
    await client.create(build_initial_node(config, "simulated://1", 0.0))
    spec = PodSpec(node_name="elsewhere", containers=(Container(name="main", image="web"),))
    await client.create(Pod(metadata=ObjectMeta(name="web", namespace="default"), spec=spec))
    for path in ("namespaces/default/pods/web/log", "nodes/elsewhere/proxy/healthz"):
        status, text = await get(f"{kube_cluster.url}/api/v1/{path}")
        assert (status, "the kubelet of node elsewhere runs in another process" in text) == (503, True)
