"""The names, ports and paths in the code of Python processes on the default nodes."""

import asyncio
import os
import socket
import sys
from contextlib import closing
from textwrap import dedent

import pytest
import pytest_asyncio

from kube import Cluster
from kube.cri.programs.listeners import can_list_listeners
from kube.cri.programs.ports import PortPool
from tests.cri.programs.workloads import (
    ask_name,
    build_deployment,
    build_pod,
    build_service,
    greet_and_echo,
    wait_for_message,
)
from tests.platforms import needs

pytestmark = [pytest.mark.long, pytest.mark.asyncio(loop_scope="module")]

SECONDS = 300
PYTHON = os.environ.get("KUBE_TEST_POD_PYTHON", sys.executable)
IDLE = [PYTHON, "-c", "import time; time.sleep(3600)"]
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
PRELUDE = """
import os, socket, sys
def ask(host, port, seconds=None):
    with socket.create_connection((host, int(port)), seconds) as connection:
        return connection.recv(99).decode().strip()
def fails(error, function, *arguments):
    try:
        function(*arguments)
    except error:
        return True
"""
SERVER = """
import contextlib, socket
server = socket.create_server((socket.gethostname(), {}))
print(server.getsockname()[1], flush=True)
while True:
    with contextlib.suppress(OSError), server.accept()[0] as connection:
        connection.sendall(socket.gethostname().encode())
"""


@pytest.fixture(scope="module")
def ports():
    with closing(PortPool()) as pool:
        yield pool


@pytest.fixture(scope="module")
def shared_dir(tmp_path_factory):
    folder = tmp_path_factory.mktemp("shared")
    (folder / "word").write_text("host")
    (folder / "sitecustomize.py").write_text("OWNER = 'application'")
    return folder


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster(shared_dir):
    volumes = [
        {"name": "a", "configMap": {"name": "words"}},
        {"name": "b", "secret": {"secretName": "words"}},
    ]
    mounts = [
        {"name": "a", "mountPath": "/kube-test/config"},
        {"name": "b", "mountPath": "/kube-test/config/inner"},
        {"name": "b", "mountPath": "/kube-test/single", "subPath": "word"},
        {"name": "a", "mountPath": shared_dir.as_posix().removeprefix(shared_dir.drive)},
    ]
    manifests = [
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: words}, data: {word: plain}}",
        "{apiVersion: v1, kind: Secret, metadata: {name: words}, stringData: {word: secret}}",
        build_service(),
        build_service("all", clusterIP="None"),
        build_service("empty", selector={"app": "absent"}),
        build_service("outside", type="ExternalName", externalName="localhost", selector=None),
        build_pod(spec={"hostname": "web-0", "subdomain": "all"}),
        build_pod("client", image="python", volumeMounts=mounts, spec={"volumes": volumes}),
    ]
    image = {"host_image": True, "command": IDLE, "directory": shared_dir, "mountVolumes": False}
    programs = {
        "web": greet_and_echo,
        "python": image,
        "off": {**image, "pythonHook": False},
        "custom": {**image, "environment": {"PYTHONPATH": str(shared_dir)}},
    }
    async with Cluster(programs=programs, manifests=manifests) as running:
        await running.client.wait_for("pod/web", timeout=SECONDS)
        yield running


async def run(cluster, code, pod="client"):
    """The code is encoded, or the node would rewrite it as an argument."""
    await cluster.client.wait_for("pod", pod, timeout=SECONDS)
    result = await cluster.client.exec(pod, build_command(PRELUDE + dedent(code)))
    assert not result.stderr, result.stderr
    return result.stdout.strip()


def build_command(code):
    return [PYTHON, "-c", f"exec(bytes.fromhex('{code.encode().hex()}'))"]


async def start_servers(cluster, name, port):
    """Returns the port of the host on which each of two replicas listens."""
    probe = {"tcpSocket": {"port": port}, "periodSeconds": 1}
    deployment = build_deployment(
        2, name=name, image="python", command=build_command(SERVER.format(port)), readinessProbe=probe
    )
    await cluster.client.apply(
        [build_service(name, selector={"app": name}, ports=[{"port": port}]), deployment]
    )
    await cluster.client.wait_for("deployment", name, timeout=SECONDS)
    await cluster.client.wait_for(
        "endpoints", name, lambda found: any(len(each.addresses) == 2 for each in found.subsets)
    )
    pods = await cluster.client.list("pods", label_selector=f"app={name}")
    return {each.metadata.name: int(await cluster.client.logs(each.metadata.name)) for each in pods}


async def test_names_resolve_to_the_addresses_in_the_api(cluster):
    service = (await cluster.client.get("service/web")).spec.cluster_ip
    pod = (await cluster.client.get("pod/web")).status.pod_ip
    code = """
        for name in "web", "WEB.default", "web.default.svc.cluster.local.", "all", "web-0.all", "outside":
            print(socket.gethostbyname(name))
        print(socket.getfqdn("web"), socket.getfqdn())
        assert fails(socket.gaierror, socket.getaddrinfo, "absent.default.svc", 80)
    """
    expected = [*[service] * 3, pod, pod, "127.0.0.1", "web.default.svc.cluster.local", "client"]
    assert (await run(cluster, code)).split() == expected


async def test_services_and_pod_ips_are_reached_at_their_own_ports_and_at_those_in_variables(cluster):
    code = """
        import asyncio
        async def ask_on_loop():
            reader, writer = await asyncio.open_connection("web", 80)
            print((await reader.readline()).decode())
            writer.close()
        asyncio.run(ask_on_loop())
        print(ask("web", 80), ask("web", os.environ["WEB_SERVICE_PORT"]), ask(socket.gethostbyname("all"), 8080))
    """
    assert (await run(cluster, code)).split() == ["web"] * 4


async def test_a_connection_without_an_endpoint_is_refused_on_this_machine(cluster):
    code = """
        import errno
        unused = socket.gethostbyname("all").rpartition(".")[0] + ".250"
        for address in ("empty", 80), ("web", 81), (unused, 80):
            assert fails(ConnectionRefusedError, socket.create_connection, address)
            assert socket.socket().connect_ex(address) == errno.ECONNREFUSED
    """
    await run(cluster, code)


async def test_a_partition_applies_to_names_and_pod_ips(cluster):
    code = 'print(fails(socket.timeout, ask, "web", 80, {0}), fails(socket.timeout, ask, "all", 8080, {0}))'
    with cluster.faults.partition("app=client", "app=web"):
        assert await run(cluster, code.format(0.3)) == "True True"
    assert await run(cluster, code.format(None)) == "None None"


async def test_one_replica_keeps_its_port_and_each_finds_itself_at_localhost(cluster, ports):
    port = ports.allocate()
    servers = await start_servers(cluster, "pair", port)
    assert list(servers.values()).count(port) == 1
    for name in servers:
        assert (
            await run(cluster, f"print(ask('127.0.0.1', {port}), ask({name!r}, {port}))", name)
            == f"{name} {name}"
        )


async def test_a_rewritten_name_is_balanced_and_partitioned_although_a_replica_holds_the_port(cluster, ports):
    port = ports.allocate()
    servers = await start_servers(cluster, "db", port)
    await cluster.client.apply(build_pod("caller", image="python", env=[{"name": "DB_HOST", "value": "db"}]))
    names = await run(cluster, f"for _ in range(40): print(ask(os.environ['DB_HOST'], {port}))", "caller")
    assert set(names.split()) == servers.keys()
    with cluster.faults.partition("app=caller", "app=db"):
        await run(cluster, f"assert fails(socket.timeout, ask, os.environ['DB_HOST'], {port}, 0.3)", "caller")


async def test_a_server_of_the_host_keeps_its_port_and_is_not_at_localhost(cluster):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        servers = await start_servers(cluster, "moved", port)
        assert await ask_name(await cluster.address("moved", port)) in servers
        await run(cluster, f"assert fails(ConnectionRefusedError, ask, 'localhost', {port}, 1)")
        await run(cluster, f"assert fails(ConnectionRefusedError, ask, 'client', {port}, 1)")
    assert not await cluster.client.list("events", field_selector="reason=PortInUse")


@pytest.mark.parametrize("image", ["python", "off"])
async def test_the_port_in_a_services_variable_works_with_localhost(cluster, image):
    await cluster.client.apply(build_pod(f"local-{image}", image=image))
    code = """
        for host in ("localhost", "127.0.0.1", os.environ["WEB_SERVICE_HOST"]):
            assert ask(host, os.environ["WEB_SERVICE_PORT"]) == "web"
    """
    await run(cluster, code, f"local-{image}")


@needs.proc
async def test_without_the_hook_a_connection_to_a_service_without_pods_is_refused(cluster):
    code = """address = os.environ["EMPTY_SERVICE_HOST"], int(os.environ["EMPTY_SERVICE_PORT"])
assert fails(ConnectionRefusedError, socket.create_connection, address)"""
    command = build_command(PRELUDE + code)
    await cluster.client.apply(
        build_pod("waiter", image="off", command=command, spec={"restartPolicy": "Never"})
    )
    await cluster.client.wait_for("pod/waiter", "Succeeded", timeout=SECONDS)


async def test_a_port_that_the_kernel_chose_is_reached_at_the_pods_ip(cluster):
    await cluster.client.apply(build_pod("any", image="python", command=build_command(SERVER.format(0))))
    pod = await cluster.client.wait_for("pod/any", timeout=SECONDS)
    while not (port := await cluster.client.logs("any")):  # noqa: ASYNC110  # simpler than a stream
        await asyncio.sleep(0.1)
    assert await run(cluster, f"print(ask({pod.status.pod_ip!r}, {int(port)}))") == "any"


async def test_a_later_service_resolves_without_a_restart(cluster):
    await cluster.client.apply(build_pod("early", image="python", env=[{"name": "A_HOST", "value": "late"}]))
    await cluster.client.wait_for("pod/early", timeout=SECONDS)
    await cluster.client.apply(build_service("late"))
    await cluster.address("late", 80)
    assert await run(cluster, "print(os.environ['A_HOST'], ask('late', 80))", "early") == "late web"


async def test_configuration_is_read_at_its_mount_path_unless_the_host_has_the_file(cluster):
    code = """
        import pickle, shutil
        from pathlib import Path
        print(open("/kube-test/config/word").read(), Path("/kube-test/config/inner/word").read_text())
        print(os.read(os.open(b"/kube-test/single", os.O_RDONLY), 9).decode(), open(os.path.abspath("word")).read())
        assert [each.name for each in Path("/kube-test/config").glob("w*")] == ["word"]
        assert os.path.isfile("/kube-test/single") and not os.path.exists("/kube-test/configword")
        assert Path(shutil.copy2("/kube-test/single", Path.home())).read_text() == "secret"
        assert pickle.loads(pickle.dumps(open)) is open
        assert shutil.rmtree.avoids_symlink_attacks or os.name == "nt"
    """
    assert (await run(cluster, code)).split() == ["plain", "secret", "secret", "host"]


async def test_writes_are_not_redirected(cluster):
    code = """
        path = "/kube-test/config/word"
        assert all(fails(FileNotFoundError, open, path, mode) for mode in ("w", "ab", "r+", "x"))
        assert fails(FileNotFoundError, os.open, path, os.O_RDWR) and fails(FileNotFoundError, os.remove, path)
        print(open(path).read())
    """
    assert await run(cluster, code) == "plain"


async def test_the_api_server_is_reached_by_its_name_and_its_endpoints(cluster):
    (subset,) = (await cluster.client.get("endpoints/kubernetes")).subsets
    assert subset.addresses[0].ip == "127.0.0.1"
    code = f"""
        import http.client, ssl
        context = ssl.create_default_context(cafile="{ACCOUNT}/ca.crt")
        for address in ("kubernetes.default.svc", 443), ("127.0.0.1", {subset.ports[0].port}):
            connection = http.client.HTTPSConnection(*address, context=context)
            connection.request("GET", "/api", headers={{"Authorization": "Bearer " + open("{ACCOUNT}/token").read()}})
            print(connection.getresponse().status)
    """
    assert (await run(cluster, code)).split() == ["200", "200"]


async def test_children_load_the_hook_even_with_other_variables(cluster):
    code = """
        import subprocess
        child = [sys.executable, "-c", "import socket; print(socket.gethostname())"]
        subprocess.run(child, env={"SYSTEMROOT": os.environ.get("SYSTEMROOT", "")})
        os.environ["PYTHONPATH"] = "other"
        subprocess.run(child)
    """
    assert (await run(cluster, code)).split() == ["client", "client"]


async def test_an_existing_sitecustomize_runs_too(cluster):
    await cluster.client.apply(build_pod("custom", image="custom"))
    code = "print(sys.modules['sitecustomize'].OWNER, ask('web', 80))"
    assert await run(cluster, code, "custom") == "application web"


async def test_the_hook_is_absent_from_the_host_program_and_from_a_rule_that_turns_it_off(cluster):
    await cluster.client.apply(build_pod("off", image="off"))
    assert await run(cluster, "print('_kube_hook' in sys.modules)", "off") == "False"
    assert "_kube_hook" not in sys.modules


async def test_udp_to_a_service_fails_and_is_named(cluster):
    await run(cluster, "assert fails(OSError, socket.socket(type=socket.SOCK_DGRAM).connect, ('web', 80))")
    await wait_for_message(cluster.client, "client", "only TCP")


async def test_a_services_host_variable_with_a_port_from_the_code_works_or_is_named(cluster, ports):
    port = ports.allocate()
    await cluster.client.apply(build_service("cache", ports=[{"port": port, "targetPort": 8080}]))
    await cluster.client.apply(build_pod("mixed", image="python"))
    if can_list_listeners():
        with socket.create_server(("127.0.0.1", port)):
            assert (
                await run(cluster, f"print(ask(os.environ['CACHE_SERVICE_HOST'], {port}, 60))", "mixed")
                == "web"
            )
    else:
        await run(cluster, f"assert fails(OSError, ask, os.environ['CACHE_SERVICE_HOST'], {port})", "mixed")
        await wait_for_message(
            cluster.client, "mixed", "CACHE_SERVICE_HOST works only with CACHE_SERVICE_PORT"
        )


async def test_a_name_with_the_port_of_its_variable_is_rewritten(cluster):
    env = [{"name": "PEER", "value": "web:$(WEB_SERVICE_PORT)"}]
    await cluster.client.apply(build_pod("proxy", image="off", env=env))
    code = "host, port = os.environ['PEER'].split(':'); assert host != 'web'; print(ask(host, port))"
    assert await run(cluster, code, "proxy") == "web"


async def test_a_declared_port_never_leads_to_the_hosts_server(cluster):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        await cluster.client.apply(build_pod("twin", image="python", ports=[{"containerPort": port}]))
        await run(cluster, f"assert fails(ConnectionRefusedError, ask, '127.0.0.1', {port}, 60)", "twin")


async def test_a_connection_is_refused_while_a_ready_pod_does_not_listen(cluster):
    env = [{"name": "PORT", "value": "8080"}, {"name": "PEER", "value": "slow:80"}]
    await cluster.client.apply(build_service("slow", selector={"app": "starting"}))
    await cluster.client.apply(build_pod("starting", image="python", env=env))
    await cluster.client.wait_for(
        "endpoints", "slow", lambda found: any(each.addresses for each in found.subsets)
    )
    code = """
        get = os.environ.get
        addresses = ("slow", 80), tuple(get("PEER").split(":")), (get("SLOW_SERVICE_HOST"), get("SLOW_SERVICE_PORT"))
        assert all(fails(ConnectionRefusedError, socket.create_connection, each) for each in addresses)
        with socket.create_server(("127.0.0.1", 8080)):
            for each in addresses:
                socket.create_connection(each).close()
    """
    await run(cluster, code, "starting")


async def test_a_port_that_the_kernel_chose_is_not_moved_when_it_is_bound_again(cluster):
    code = """
        server = socket.create_server(("127.0.0.1", 0))
        assert fails(OSError, socket.socket().bind, server.getsockname())
        socket.create_connection(server.getsockname()).close()
    """
    await run(cluster, code)


async def test_the_hooks_code_has_no_file_that_coverage_would_count(cluster):
    assert (await run(cluster, "print(socket.socket.connect.__code__.co_filename)")).startswith("<")


@needs.unix_sockets
async def test_the_path_of_a_unix_socket_is_not_searched_for_a_port(cluster):
    await run(cluster, "socket.socket(socket.AF_UNIX).bind('s'); os.unlink('s')")
