"""No report, page or log of any command has the value of a Secret.

One cluster holds the canary, and has a pod that prints it and fails. Each command has a row that says how it is run.
"""

import asyncio
import json
import os
import subprocess
import sys
import threading
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import Request, urlopen

import pytest

from kube import Client
from kube.api.resources import build_builtin_resource_table
from kube.dashboard.objects import listable_resources, resource_list_url_path
from kube.dashboard.server import Dashboard
from tests.apiserver.test_secrecy import CANARY, NEEDLES, SECRETS
from tests.cli.commands import leaf_commands
from tests.cli.envtest import test_programs
from tests.compatibility.rest import TABLE
from tests.cri.gate import require_user_namespaces
from tests.cri.images.building import Built, entry, layer
from tests.e2e.harness import READY, REPOSITORY
from tests.platforms.home import home_variables
from tests.store.servers import free_port

SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "held", "annotations": {"example.com/last-applied": CANARY}},
    "data": {"a": b64encode(CANARY.encode()).decode()},
}
SCRIPT = {
    "sim.kube-actors.dev/logs": f"cannot log in with {CANARY}",
    "sim.kube-actors.dev/exit-code": "1",
    "sim.kube-actors.dev/run-time": "10ms",
}
POD_SPEC = {
    "containers": [{"name": "a", "image": "a", "envFrom": [{"secretRef": {"name": "held"}}]}],
    "volumes": [{"name": "held", "secret": {"secretName": "held"}}],
    "restartPolicy": "Never",
}
OPERATOR = f"""
import asyncio
from kube import Client
from kube.api.resources import build_builtin_resource_table

async def main():
    async with Client.from_kubeconfig() as client:
        print("the password is", {CANARY!r}, {CANARY.encode()!r})
        await client.apply({{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {{"name": "copy"}}}})
        await client.create({SECRET!r})
        await client.patch("secret", "held", {{"stringData": {{"b": {CANARY!r}}}}})
        await client.patch("configmap", "copy", {{"data": {{"a": {CANARY!r}}}}})

try:
    asyncio.run(main())
except Exception as error:
    print(error)
asyncio.run(asyncio.Event().wait())
"""


class Receiver(BaseHTTPRequestHandler):
    """Keeps the traces that all commands export. As a registry, it refuses every login."""

    def do_POST(self) -> None:
        self.server.traces.append(self.rfile.read(int(self.headers["Content-Length"])).decode("latin-1"))  # type: ignore[attr-defined]  # the fixture sets it
        self.send_response(200)
        self.end_headers()

    def do_GET(self) -> None:
        self.send_response(401)
        self.send_header("WWW-Authenticate", 'Basic realm="test"')
        self.end_headers()

    do_HEAD = do_GET  # noqa: N815  # the name that the base class calls

    def log_message(self, *_: object) -> None:
        pass


class Machine:
    """A home directory in which commands run. They find the cluster by themselves."""

    def __init__(self, home: Path, receiver: str) -> None:
        self.home = home
        self.receiver = receiver
        self.tracing = f"--tracing-endpoint=http://{receiver}"
        self.kubeconfig = home / ".kube/kube-actors.yaml"
        self.facts: dict[str, str] = {}
        self._environment = {
            **home_variables(home),
            "PYTHONPATH": str(REPOSITORY),
            "PATH": os.defpath + ":/usr/sbin",
        }

    def run(self, *arguments: str, status: int = 0) -> str:
        """The command's output."""
        done = subprocess.run(
            [sys.executable, "-m", "kube", *arguments],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            cwd=self.home,
            env=self._environment,
            timeout=READY,
            check=False,
        )
        assert done.returncode == status, done.stdout
        return done.stdout

    @contextmanager
    def serving(self, log: Path, ready: str, *arguments: str) -> Iterator[None]:
        """The command runs during the block, which begins when it has printed ``ready``."""
        command = [sys.executable, "-m", "kube", *arguments, "--log-level=debug"]
        with log.open("w") as output:
            process = subprocess.Popen(
                command, stdout=output, stderr=output, cwd=self.home, env=self._environment
            )
        try:
            deadline = time.monotonic() + READY
            while ready not in log.read_text():
                assert process.poll() is None and time.monotonic() < deadline, log.read_text()  # noqa: PT018  # one message
                time.sleep(0.05)
            yield
        finally:
            process.terminate()
            process.wait(READY)

    def fail_pod(self, name: str, node: str = "", kubeconfig: Path | None = None) -> None:
        """Write the Secret anew, and run a pod that prints it."""

        async def work() -> None:
            async with Client.from_kubeconfig(kubeconfig or self.kubeconfig) as client:
                await client.apply({**SECRET, "stringData": {name: CANARY}}, field_manager=name)
                if node:  # it ends with its row, so the pods of later rows must not be scheduled there
                    await client.patch("node", node, {"spec": {"unschedulable": True}})
                metadata, spec = {"name": name, "annotations": SCRIPT}, {**POD_SPEC, "nodeName": node}
                await client.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
                await client.wait_for("pod", name, "Failed", timeout=READY)
                assert CANARY in await client.logs(name)

        asyncio.run(work())


Row = Callable[[Machine], str]
"""Runs a command, and returns all that it has written for people."""


def commands(*lines: str) -> Row:
    return lambda machine: "".join(machine.run(*line.split()) for line in lines)


def program(machine: Machine) -> str:
    source = machine.home / "greeter.py"
    source.write_text("async def greet(pod): pod.log(f'hello from {pod.name}')")
    return machine.run("program", f"{source}:greet")


def component(line: str, ready: str = "runs against", node: str = "") -> Row:
    def row(machine: Machine) -> str:
        name, *flags = line.split()
        with machine.serving(
            log := machine.home / name,
            ready,
            name,
            *flags,
            machine.tracing,
            f"--kubeconfig={machine.kubeconfig}",
        ):
            machine.fail_pod(name, node)
        return log.read_text()

    return row


def up(machine: Machine) -> str:
    """The log, the audit log, and the pages of the dashboard. Its page with a pod's log is that of kubectl logs."""
    address, _, token = machine.facts["dashboard"].partition("/#token=")
    pages = {
        "/health": "",
        "/kinds": "",
        "/secrets": "",
        "/services": "",
        "/workload": "?kind=Service&namespace=default&name=kubernetes",
        "/object": "?kind=Secret&namespace=default&name=held",
        "/why": "?namespace=default&name=web",
    }
    assert pages.keys() == Dashboard(None)._routes.keys()  # type: ignore[arg-type]  # it is not started
    texts = [(machine.home / name).read_text() for name in (".kube/kube-actors/default/log", "audit")]
    passed_on = "/version", "/api/v1/nodes/node-0", "/api/v1/namespaces/default/pods/web", "/api/v1/events"
    script = f'/logs":"cannot log in with {CANARY}"'  # the pod's own annotation is no Secret
    tables = map(resource_list_url_path, listable_resources(build_builtin_resource_table({})))
    headers = {"Authorization": f"Bearer {token}", "Accept": f"{TABLE}, application/json"}
    for path in (*map("".join, pages.items()), "/", *passed_on, *tables):
        with urlopen(Request(address + path, headers=headers)) as page:
            texts.append(page.read().decode().replace(script, ""))
    return "".join(texts)


def why(machine: Machine) -> str:
    text = commands("why web", "why web -o json")(machine)
    assert text.count("cannot log in with ***") == 2
    return text


def join(machine: Machine) -> str:
    arguments = machine.run("token", "create").splitlines()[0].split()[1:]
    with machine.serving(
        log := machine.home / "join", "has joined", *arguments, "--node-name=joined", "--port=0"
    ):
        machine.fail_pod("joined", "joined")
    assert arguments[-1].partition("@")[0] not in log.read_text()
    return log.read_text()


def simulate(machine: Machine) -> str:
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": POD_SPEC}
    texts = []
    for status, secret in ((0, SECRET), (1, {**SECRET, "data": {"a/b": CANARY}})):
        (machine.home / "objects.yaml").write_text(f"{json.dumps(secret)}\n---\n{json.dumps(pod)}")
        scenario = {
            "duration": "1m",
            "nodes": [{"count": 1}],
            "workloads": [{"name": "a", "manifest": "objects.yaml"}],
        }
        (machine.home / "scenario.yaml").write_text(json.dumps(scenario))
        texts.append(machine.run("simulate", "scenario.yaml", "--log-level=debug", status=status))
    return "".join([*texts, (machine.home / "scenario.html").read_text()])


def shake(machine: Machine) -> str:
    """The operator logs the value, and is killed before it has changed the Secret and a copy of it."""
    (machine.home / "operator.txt").write_text(OPERATOR)
    quick = "--nodes=0", "--runs=2", "--jobs=1", "--quiet=100ms", "--patience=1s", "--timeout=5m"
    text = machine.run(
        "shake",
        *quick,
        "--only=kill:create Secret*",
        "--test=true",
        "--",
        sys.executable,
        "operator.txt",
        status=1,
    )
    assert "the password is *** b'***'" in text
    assert "Secret default/held differs in data.b: nothing instead of ***" in text
    assert 'ConfigMap default/copy differs in data.a: nothing instead of "***"' in text
    return text


def store(line: str) -> Row:
    """The store holds the objects of a second cluster."""

    def row(machine: Machine) -> str:
        client, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        arguments = line.format(peer=peer).split()
        logs = [machine.home / f"{arguments[1]}-{name}" for name in ("store", "cluster")]
        path = machine.home / f"{arguments[1]}.yaml"
        cluster = (
            "up",
            "--port=0",
            "--nodes=1",
            f"--store=etcd{client.removeprefix('http')}",
            f"--kubeconfig={path}",
        )
        with (
            machine.serving(logs[0], client, *arguments, f"--listen-client-urls={client}"),
            machine.serving(logs[1], "is ready", *cluster),
        ):
            machine.fail_pod("web", kubeconfig=path)
        return "".join(each.read_text() for each in logs)

    return row


def backup(machine: Machine) -> str:
    return commands(
        f"store snapshot save backup.db --endpoints={machine.facts['etcd']}",
        "store snapshot status backup.db",
        "store snapshot restore backup.db --data-dir=restored",
    )(machine)


def proxy(machine: Machine) -> str:
    """It would change the network of its host, so it runs with a cluster in a namespace of their own."""
    require_user_namespaces()
    (home := machine.home / "proxy").mkdir()
    script = f"from tests.cli.test_secrets import run_proxy; run_proxy({str(home)!r})"
    command = ["unshare", "--map-root-user", "--net", sys.executable, "-c", script]
    subprocess.run(command, cwd=REPOSITORY, check=True, timeout=3 * READY)
    return (home / "proxy").read_text()


def run_proxy(home: str) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    machine = Machine(Path(home), "")
    kubeconfig = f"--kubeconfig={machine.kubeconfig}"
    with (
        machine.serving(machine.home / "up", "is ready", "up", "--port=0", "--nodes=1"),
        machine.serving(machine.home / "proxy", "runs against", "proxy", "--node-name=node-0", kubeconfig),
    ):
        machine.fail_pod("web")


def envtest(machine: Machine) -> str:
    """Its programs inherit the output of this process, which the test reads."""
    (folder := machine.home / "envtest").mkdir()
    with test_programs.envtest(folder, appended=["--v=10"]) as plane:
        refused = {**SECRET, "data": {"a/b": SECRET["data"]["a"]}}  # type: ignore[index]  # a tree
        codes = [plane.call("POST", SECRETS, each)["http"] for each in (SECRET, SECRET, refused)]
    assert codes == [201, 409, 422]
    return machine.run("envtest")


def advance(machine: Machine) -> str:
    """The clock of the first cluster can't jump, because it serves etcd's API."""
    log, path = machine.home / "advance", machine.home / "advance.yaml"
    with machine.serving(
        log, "is ready", "up", "--port=0", "--nodes=1", "--test-bench", f"--kubeconfig={path}"
    ):
        machine.fail_pod("web", kubeconfig=path)
        return machine.run("advance", "1m", f"--kubeconfig={path}") + log.read_text()


def bench(machine: Machine) -> str:
    flags = "--runs=1 --requests=5 --connections=1 --before=1 --results=results"
    text = machine.run("bench", "apiserver/get", *flags.split(), f"--kubeconfig={machine.kubeconfig}")
    files = [each for each in (machine.home / "results").rglob("*") if each.is_file()]
    assert {each.suffix for each in files} == {".json", ".html"}
    return text + "".join(each.read_text() for each in files)


def image_import(machine: Machine) -> str:
    require_user_namespaces()
    image = Built(layer(entry("password", CANARY.encode())))
    manifest = json.dumps([{"Config": "config", "RepoTags": ["app:1"], "Layers": ["layer"]}]).encode()
    files = entry("layer", image.layers[0]), entry("config", image.config), entry("manifest.json", manifest)
    (machine.home / "image.tar").write_bytes(layer(*files))
    return commands("image import image.tar", "image ls", "image ls -o json", "image rm app:1")(machine)


def image_pull(machine: Machine) -> str:
    login = {"auth": b64encode(f"user:{CANARY}".encode()).decode()}
    (machine.home / "auth.json").write_text(json.dumps({"auths": {machine.receiver: login}}))
    text = machine.run("image", "pull", "--authfile=auth.json", f"{machine.receiver}/app:1", status=1)
    assert "401" in text
    return text


ROWS: dict[str, Row | str] = {
    "why": why,
    "requests": commands("requests", "requests -o json", "requests --role a"),
    "fault add": commands("fault add delay --resource=secrets --seconds=1ms --optional", "fault list", "fault delete --all"),
    "fault list": "see fault add",
    "fault delete": "see fault add",
    "fault stop": "it prints only the number of a member",
    "fault start": "it prints only the numbers of members",
    "settled": commands("settled --quiet=10ms"),
    "advance": advance,
    "snapshot": commands("snapshot saved"),  # the file has the Secrets, and only its owner can read it
    "list": commands("list -o json"),
    "kubeconfig": commands("kubeconfig"),
    "env": commands("env"),
    "dashboard": "it prints only a link; the row for up reads the page",
    "token create": commands("token create", "token list"),
    "token list": "see token create",
    "token delete": lambda machine: machine.run("token", "delete", f"abcdef.{CANARY}", status=1),
    "scheduler": component("scheduler --secure-port=0 --leader-elect=false"),
    "controller-manager": component("controller-manager --secure-port=0 --leader-elect=false --controllers=garbagecollector,serviceaccount-token"),
    "kubelet": component("kubelet --node-name=alone --port=0", node="alone"),
    "dns": component("dns --port=0 --verify-pods --upstream=127.0.0.1"),
    "proxy": proxy,
    "join": join,
    "simulate": simulate,
    "shake": shake,
    "store serve": store("store serve"),
    "store member": store("store member --data-dir=member --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} --initial-cluster=default={peer}"),
    "data save": "it prints only its arguments",
    "data restore": "it prints only its arguments",
    "data delete": "it prints only its arguments",
    "store snapshot save": backup,
    "store snapshot status": "see store snapshot save",
    "store snapshot restore": "see store snapshot save",
    "up": up,
    "down": "the fixture checks it, the complete log of up, and all traces",
    "bench": bench,
    "envtest": envtest,
    "kind": commands("kind"),
    "init": commands("init operator project"),
    "crd": commands("init operator classes", "crd classes/websites.py"),
    "program": program,
    "doctor": commands("doctor"),
    "version": commands("version"),
    "image import": image_import,
    "image ls": "see image import",
    "image rm": "see image import",
    "image pull": image_pull,
}  # fmt: skip
"""A string says where else the command is run."""


def leaks(text: str) -> list[str]:
    return [line for line in text.splitlines() if any(needle in line for needle in NEEDLES)]


@pytest.fixture(scope="module")
def receiver() -> Iterator[str]:
    traces: list[str] = []
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.traces = traces  # type: ignore[attr-defined]  # for its handlers
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()
    assert "secrets" in "".join(traces)
    assert not leaks("".join(traces))


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory, receiver: str) -> Iterator[Machine]:
    machine = Machine(tmp_path_factory.mktemp("home"), receiver)
    policy = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}
    (machine.home / "policy").write_text(json.dumps(policy))
    flags = "--detach --port=0 --etcd-port=0 --nodes=1 --dashboard --test-bench --log-level=debug -o json"
    started = machine.run(
        "up", *flags.split(), machine.tracing, "--audit-policy-file=policy", "--audit-log-path=audit"
    )
    try:
        machine.facts = json.loads(started.splitlines()[-1])
        machine.fail_pod("web")
        yield machine
    finally:
        stopped = machine.run("down")
    assert not leaks(stopped + (machine.home / ".kube/kube-actors/default/log").read_text())


def test_every_command_has_a_test_case() -> None:
    assert ROWS.keys() == leaf_commands().keys()


@pytest.mark.long
@pytest.mark.skipif(sys.platform == "win32", reason="it ends commands by a signal")
@pytest.mark.parametrize("command", [name for name, row in ROWS.items() if callable(row)])
def test_the_output_has_no_secret(command: str, machine: Machine, capfd: pytest.CaptureFixture[str]) -> None:
    row = ROWS[command]
    assert callable(row)
    assert not leaks(row(machine) + "".join(capfd.readouterr()))
