"""Applications and host images as processes on simulated nodes."""

import asyncio
import json
import os
import socket
import sys
import venv
from contextlib import closing
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from kube import Cluster
from kube.cri.programs.control import ControlClient, ControlServer
from kube.cri.programs.ports import PortPool, has_listener
from tests.cri.programs.workloads import (
    READY_WHEN_LISTENING,
    ask_name,
    build_deployment,
    build_pod,
    build_service,
    greet_and_echo,
    idle,
    wait_for_reason,
)

pytestmark = pytest.mark.long

HERE = Path(__file__).parent
SECONDS = 300
SERVER = {"ports": [{"containerPort": 8080}], **READY_WHEN_LISTENING}
ONCE = {"restartPolicy": "Never"}
CALL = """
import os, socket, sys, time
host, _, port = os.environ["DB_HOST"].partition(":")
print("calling", flush=True)
for _ in range(3000):
    try:
        if host.startswith("127.") and (line := socket.create_connection((host, int(port or sys.argv[1]))).recv(99)):
            sys.exit(print(line.decode().strip()))
    except OSError:
        pass
    time.sleep(0.1)
"""


def python(code, *arguments):
    return [sys.executable, "-c", code, *map(str, arguments)]


def without_hook(command, **fields):
    """Such a rule stands for a program in another language."""
    return {"command": command, "python_hook": False, **fields}


def env(**variables):
    return [{"name": name, "value": value} for name, value in variables.items()]


async def read_result(cluster, name):
    await cluster.client.wait_for("pod", name, "Succeeded", timeout=SECONDS)
    return (await cluster.client.logs(name, container="main")).splitlines()[-1]


async def wait_for_event(cluster, reason):
    async with asyncio.timeout(SECONDS):
        while not (found := await cluster.client.list("events", field_selector=f"reason={reason}")):  # noqa: ASYNC110  # simpler than a watch
            await asyncio.sleep(0.1)
    return found[0]


async def wait_for_output(cluster, name):
    await cluster.client.wait_for("pod", name, "Running", timeout=SECONDS)
    while not await cluster.client.logs(name):  # noqa: ASYNC110  # simpler than a stream
        await asyncio.sleep(0.1)


@pytest.fixture
def port():
    with closing(PortPool()) as pool:
        yield pool.allocate()


async def check_application(rule, **settings):
    manifests = [build_service(), build_pod(env=env(WORD="hello"), **SERVER)]
    async with Cluster(
        programs={"web": {"directory": HERE, **rule}}, manifests=manifests, **settings
    ) as cluster:
        await cluster.client.wait_for("pod/web", timeout=SECONDS)
        async with aiohttp.request(
            "GET", "http://{}:{}/".format(*await cluster.address("web", 80))
        ) as response:
            pid, word = (await response.text()).split()
    assert word == "hello"
    assert int(pid) != os.getpid()


@pytest.mark.parametrize("name", ["asgi", "wsgi", "create_aiohttp()"])
async def test_an_application_is_served_by_a_process_with_the_pods_variables(name):
    await check_application({"app": f"applications:{name}"})


@pytest.mark.parametrize(("runtime", "host_image"), [("process", False), ("process", True), ("oci", True)])
async def test_the_same_rule_works_on_real_nodes(real_node, tmp_path, runtime, host_image):
    rule = {"app": "applications:wsgi", "host_image": host_image}
    await check_application(rule, runtime=runtime, dns_upstreams=(), image_dir=tmp_path)


async def test_an_application_whose_default_port_misses_its_service_gets_the_remedy():
    rule = {"app": "applications:asgi", "directory": HERE}
    async with Cluster(programs={"web": rule}, manifests=[build_service(), build_pod()]) as cluster:
        assert 'set PORT: "8080"' in (await wait_for_event(cluster, "NotAdapted")).message


async def test_a_rules_virtual_environment_needs_no_kube_actors(tmp_path):
    venv.create(tmp_path / "env")
    (tmp_path / "log.py").write_text("import sys\nasync def run(pod): print(sys.prefix)")
    rule = {"app": "log:run", "directory": tmp_path, "venv": tmp_path / "env"}
    async with Cluster(programs={"web": rule}, manifests=build_pod(spec=ONCE)) as cluster:
        assert await read_result(cluster, "web") == str(tmp_path / "env")


@pytest.mark.parametrize("keyword", ["def", "async def"])
async def test_a_main_function_runs_and_gives_the_exit_code(tmp_path, keyword):
    (tmp_path / "job.py").write_text(f"{keyword} main(): return 3")
    rule = {"app": "job:main()", "directory": tmp_path}
    async with Cluster(programs={"web": rule}, manifests=build_pod(spec=ONCE)) as cluster:
        pod = await cluster.client.wait_for("pod/web", "Failed", timeout=SECONDS)
    assert pod.status.container_statuses[0].state.terminated.exit_code == 3


async def test_a_pods_command_replaces_the_entry_point_of_a_host_image_only(monkeypatch):
    monkeypatch.setenv("TOKEN", "secret")
    entry_point = python("print('entry point')")
    programs = {"image": {"command": entry_point, "host_image": True}, "plain": entry_point}
    command = python("import os; print(os.environ.get('TOKEN'), os.listdir(os.environ['HOME']))")
    pods = [build_pod(each, image=each, command=command, spec=ONCE) for each in programs]
    async with Cluster(programs=programs, manifests=[*pods, build_pod(image="image", spec=ONCE)]) as cluster:
        assert await read_result(cluster, "image") == "None []"
        assert await read_result(cluster, "web") == "entry point"
        assert "hostImage: true" in await wait_for_reason(
            cluster.client, "CreateContainerConfigError", "plain"
        )


@pytest.mark.parametrize("host_image", [True, False])
async def test_exec_probes_and_hooks_run_only_in_a_host_image(tmp_path, host_image):
    def touch(name):
        return {"exec": {"command": python(f"open({name!r}, 'w')")}}

    rule = {
        "command": python("import time; time.sleep(600)"),
        "directory": tmp_path,
        "host_image": host_image,
        "ignore": ["postStart", "preStop", "readinessProbe"],
    }
    hooks = {"postStart": touch("start"), "preStop": touch("stop")}
    pod = build_pod(lifecycle=hooks, readinessProbe={**touch("probe"), "timeoutSeconds": SECONDS})
    async with Cluster(programs={"web": rule}, manifests=pod) as cluster:
        await cluster.client.wait_for("pod/web", timeout=SECONDS)
        if host_image:
            assert (await cluster.client.exec("web", python("print(6 * 7)"))).stdout.strip() == "42"
        await cluster.client.delete("pod/web")
        await cluster.client.wait_for_deletion("pod/web", timeout=SECONDS)
    assert sorted(each.name for each in tmp_path.iterdir()) == (
        ["probe", "start", "stop"] if host_image else []
    )


@pytest.mark.parametrize(
    ("command", "seconds", "message"),
    [
        (python("exit('broken')"), SECONDS, "broken"),
        (python("import time; time.sleep(600)"), 1, "timed out"),
        (["absent"], SECONDS, "not found"),
    ],
)
async def test_a_failed_exec_probe_keeps_the_pod_unready(command, seconds, message):
    probe = {"exec": {"command": command}, "timeoutSeconds": seconds}
    pod = build_pod(command=python("import time; time.sleep(600)"), readinessProbe=probe)
    async with Cluster(programs={"web": "host-image"}, manifests=pod) as cluster:
        assert message in (await wait_for_event(cluster, "Unhealthy")).message
        running = await cluster.client.wait_for("pod", "web", "Running", timeout=SECONDS)
        assert not running.status.container_statuses[0].ready


async def test_replicas_get_their_own_port_although_the_rule_names_it():
    rule = [sys.executable, "-m", "http.server", "-b", "127.0.0.1", "8080"]
    async with Cluster(programs={"web": rule}, manifests=build_deployment(2, **SERVER)) as cluster:
        assert (await cluster.client.wait_for("deployment/web", timeout=SECONDS)).status.ready_replicas == 2


@pytest.mark.parametrize(
    ("of_pod", "of_rule"),
    [
        ("db:{port}", ""),
        ("db", ""),
        ("other", "$(DB_SERVICE_HOST):$(DB_SERVICE_PORT)"),
        ("other", "$(DB_SERVICE_HOST)"),
    ],
)
async def test_a_process_reaches_a_service_that_follows_it_in_the_manifests(port, of_pod, of_rule):
    rule = without_hook(python(CALL, port), environment={"DB_HOST": of_rule} if of_rule else {})
    manifests = [
        build_pod(
            "caller",
            image="caller",
            env=env(DB_HOST=of_pod.format(port=port), DB_USER="db"),
            spec={"restartPolicy": "OnFailure"},
        ),
        build_pod(),
        build_service("db", ports=[{"port": port, "targetPort": 8080}]),
    ]
    async with Cluster(programs={"web": greet_and_echo, "caller": rule}, manifests=manifests) as cluster:
        assert await read_result(cluster, "caller") == "web"
        message = (await wait_for_event(cluster, "Rewritten")).message
    assert message.startswith("Not rewritten" if of_rule else "Rewritten for this host: DB_HOST.")
    assert "name a Service: DB_USER." in message
    assert "127.0" not in message


async def test_a_rewritten_host_fits_the_port_in_the_services_variable(port):
    rule = without_hook(
        python(f"import os, sys; sys.argv += [os.environ['DB_SERVICE_PORT']]{CALL}"),
        environment={"DB_HOST": "$(DB_SERVICE_HOST)"},
    )
    service = build_service("db", ports=[{"port": port, "targetPort": 8080}])
    manifests = [service, build_pod(), build_pod("caller", image="caller", spec=ONCE)]
    async with Cluster(programs={"web": greet_and_echo, "caller": rule}, manifests=manifests) as cluster:
        assert await read_result(cluster, "caller") == "web"


@pytest.mark.parametrize("policy", ["OnFailure", "Never"])
async def test_a_service_that_is_created_much_later_restarts_the_container_if_its_policy_allows(policy):
    graceful = f"import signal; signal.signal(signal.SIGTERM, lambda *_: exit(0))\n{CALL}"
    caller = build_pod("caller", image="caller", env=env(DB_HOST="db:80"), spec={"restartPolicy": policy})
    programs = {"web": greet_and_echo, "caller": without_hook(python(graceful))}
    async with Cluster(programs=programs, manifests=[caller, build_pod()]) as cluster:
        await wait_for_output(cluster, "caller")
        await cluster.client.apply(build_service("db"))
        event = await wait_for_event(cluster, "ServiceCreatedLater")
        if policy == "Never":
            assert (event.type, (await cluster.client.get("pod/caller")).status.phase) == (
                "Warning",
                "Running",
            )
        else:
            assert await read_result(cluster, "caller") == "web"


@pytest.mark.parametrize("order", [("caller", "web"), ("web", "caller")])
async def test_a_server_with_the_services_port_in_its_code_is_reached_in_either_order(port, order):
    code = f"import socket; s = socket.create_server(('127.0.0.1', {port})); print(1, flush=True)"
    web = python(f"{code}; s.accept()[0].send(b'fixed'); s.accept()")
    programs = {"web": web, "caller": without_hook(python(CALL, port))}
    async with Cluster(programs=programs, manifests=build_service("db", ports=[{"port": port}])) as cluster:
        for name in order:
            await cluster.client.apply(build_pod(name, image=name, env=env(DB_HOST="db"), spec=ONCE))
            await wait_for_output(cluster, name)
        assert await read_result(cluster, "caller") == "fixed"


async def test_a_bare_name_never_leads_to_another_server_of_the_host(port):
    programs = {"web": without_hook(python("import os; print(os.environ['DB_HOST'])"))}
    manifests = [build_service("db", ports=[{"port": port}]), build_pod(env=env(DB_HOST="db"), spec=ONCE)]
    with socket.create_server(("127.0.0.1", port)):
        async with Cluster(programs=programs, manifests=manifests) as cluster:
            assert await read_result(cluster, "web") in (
                "db",
                "127.0.0.2",
            )  # macOS has only one loopback address
            assert f"$(POD_PORT_{port})" in (await wait_for_event(cluster, "PortInUse")).message


async def test_why_names_the_pod_that_holds_the_port_of_a_ready_pod(port):
    async with Cluster(programs={"web": without_hook(python("import time; time.sleep(600)"))}) as cluster:
        for name in ("first", "second"):
            await cluster.client.apply(build_pod(name, ports=[{"containerPort": port}]))
            await cluster.client.wait_for("pod", name)
        await wait_for_event(cluster, "PortInUse")
        assert "by the pod default/first" in " ".join(str(await cluster.client.why("pod/second")).split())


async def test_only_a_running_containers_token_opens_the_control_channel():
    async def fail():
        raise KeyError("absent")

    server = ControlServer()
    key = await server.register({"echo": lambda word: asyncio.sleep(0, word), "fail": fail})
    try:
        assert await ControlClient(key).call("echo", "a") == "a"
        with pytest.raises(LookupError, match="absent"):
            await ControlClient(key).call("fail")
        with pytest.raises(RuntimeError, match="has exited"):
            await ControlClient(f"{key}0").call("echo", "a")
        server.unregister(key)
        with pytest.raises(RuntimeError, match="has exited"):
            await ControlClient(key).call("echo", "a")
    finally:
        await server.aclose()


async def test_a_coroutine_that_leaks_its_server_can_listen_after_a_restart():
    leaked = []

    async def crash_once(pod):
        if not leaked:
            leaked.append(socket.create_server((pod.host, pod.port(8080))))
            return 1
        return await greet_and_echo(pod)

    async with Cluster(
        programs={"web": crash_once}, manifests=[build_service(), build_pod(**SERVER)]
    ) as cluster:
        await cluster.client.wait_for(
            "pod/web",
            lambda pod: any(each.restart_count and each.ready for each in pod.status.container_statuses),
            timeout=60,
        )
        with leaked[0]:
            assert await ask_name(await cluster.address("web", 80)) == "web"


async def test_an_outside_name_that_ends_like_a_namespace_or_a_service_stays(monkeypatch):
    async def resolve(name, _):
        if name != "example.default":
            raise socket.gaierror

    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", resolve)
    outside, found = ["api.example.default", "example.web", "example.default"], asyncio.Future()

    async def ask(pod):
        found.set_result([(await pod.address(each, 80))[0] for each in (*outside, "later.default")])
        await idle(pod)

    async with Cluster(programs={"web": ask}, manifests=[build_service(), build_pod()]):
        assert await found == [*outside, "127.0.0.1"]


async def test_kube_up_applies_manifests_and_prints_where_they_are_served(tmp_path):
    (tmp_path / "k8s" / "more").mkdir(parents=True)
    (tmp_path / "k8s" / "a.json").write_text(json.dumps(build_pod(**SERVER)))
    (tmp_path / "k8s" / "b.json").write_text(json.dumps(build_pod("mail", image="mail")))
    (tmp_path / "k8s" / "more" / "c.json").write_text(json.dumps(build_service()))
    (tmp_path / "programs.yaml").write_text(f"web: {{app: 'applications:asgi', directory: '{HERE}'}}")
    command = "-m kube up -R -f k8s --programs programs.yaml --port 0 --kubeconfig config -o json"
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *command.split(),
        cwd=tmp_path,
        env={**os.environ, "HOME": str(tmp_path)},
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        facts = json.loads(await process.stdout.readline())
        assert facts["imagesWithoutRule"] == ["mail"]
        while True:
            try:
                async with aiohttp.request("GET", f"http://{facts['services']['web:80']}/") as response:
                    pid = int((await response.text()).split()[0])
                    break
            except aiohttp.ClientError:
                await asyncio.sleep(0.1)
    finally:
        process.terminate()
        await process.communicate()
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)


async def test_code_that_outlives_its_pod_gets_no_port_and_no_address():
    started = asyncio.Future()

    async def leak(pod):
        started.set_result(pod)
        await idle(pod)

    async with Cluster(programs={"web": leak}, manifests=build_pod()) as cluster:
        pod = await started
        await cluster.client.delete("pod/web")
        await cluster.client.wait_for_deletion("pod/web")
        with pytest.raises(OSError, match="has been removed"):
            pod.port(80)
        with pytest.raises(OSError, match="has been removed"):
            await pod.address("web", 80)


async def test_a_later_client_finds_a_service_whose_server_keeps_only_one_of_its_ports():
    with closing(PortPool()) as pool:
        moved, fixed = pool.allocate(), pool.allocate()
        service = build_service("db", ports=[{"name": f"p{each}", "port": each} for each in (moved, fixed)])
        wait = "import os, time; print(os.environ['DB_HOST'], flush=True); time.sleep(600)"
        programs = {"web": python(wait, f"$(POD_PORT_{moved})"), "caller": without_hook(python(wait))}
        async with Cluster(programs=programs, manifests=service) as cluster:
            for name, image in (("early", "caller"), ("web", "web"), ("late", "caller")):
                await cluster.client.apply(build_pod(name, image=image, env=env(DB_HOST="db")))
                await wait_for_output(cluster, name)
            assert (await cluster.client.logs("late")).startswith("127.")


async def test_a_pod_that_is_stopped_reads_the_rest_of_an_upload():
    began, listening = asyncio.Event(), asyncio.Future()

    async def echo(request):
        began.set()
        return web.Response(body=await request.read())

    async def serve(pod):
        app = web.Application()
        app.router.add_post("/", echo)
        listening.set_result(pod.port(8080))
        await pod.serve(app, 8080)

    async def send_slowly():
        yield b"a"
        await began.wait()
        await cluster.client.delete("pod/web")
        while has_listener(await listening):  # noqa: ASYNC110  # a port has no event
            await asyncio.sleep(0.05)
        yield b"b"

    async with Cluster(programs={"web": serve}, manifests=build_pod(**SERVER)) as cluster:
        await cluster.client.wait_for("pod/web", timeout=SECONDS)
        async with aiohttp.request(
            "POST", f"http://127.0.0.1:{await listening}/", data=send_slowly()
        ) as response:
            assert await response.text() == "ab"


@pytest.mark.parametrize(
    ("rule", "is_moved"),
    [({"app": "show:main()"}, True), ({"host_image": True}, True), ({}, False)],
    ids=["app", "host image", "command"],
)
async def test_a_plain_command_keeps_a_port_that_only_a_service_names(tmp_path, port, rule, is_moved):
    (tmp_path / "show.py").write_text(
        "import os\ndef main(): print(os.environ['PORT'], os.path.expanduser('~'))"
    )
    program = {} if "app" in rule else {"command": python("import show; show.main()")}
    manifests = [build_service(ports=[{"port": port}]), build_pod(env=env(PORT=str(port)), spec=ONCE)]
    async with Cluster(
        programs={"web": {"directory": tmp_path, "python_hook": False, **rule, **program}},
        manifests=manifests,
    ) as cluster:
        number, _, home = (await read_result(cluster, "web")).partition(" ")
        assert (number != str(port), home != str(Path.home())) == (is_moved, True)
        await wait_for_event(cluster, "Started")
        assert is_moved or not await cluster.client.list("events", field_selector="reason=Rewritten")


async def test_under_the_hook_only_a_library_that_bypasses_it_gets_rewritten_values(tmp_path):
    (tmp_path / "zmq.py").touch()
    show = "print(os.environ['PORT'], os.environ['PEER'], sys.argv[1], end=' ')"
    rule = {"command": python(f"import os, sys; {show}; import zmq; {show}"), "directory": tmp_path}
    variables = env(PORT="8080", PEER="db:80")
    pod = build_pod(env=variables, args=["8080"], ports=[{"containerPort": 8080}], spec=ONCE)
    async with Cluster(programs={"web": rule}, manifests=[build_service("db"), pod]) as cluster:
        words = (await read_result(cluster, "web")).split()
    assert words[:3] == ["8080", "db:80", "8080"]
    assert words[3] == words[5] != "8080"
    assert words[4].startswith("127.")
