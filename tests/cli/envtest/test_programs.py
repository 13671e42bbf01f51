"""Starts the programs of ``kube envtest`` with the files, flags, checks and signals of controller-runtime's envtest."""

import json
import os
import select
import socket
import ssl
import subprocess
import sys
import threading
import time
from base64 import b64encode
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the programs are shell scripts")

MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"
POD = {"metadata": {"name": "web"}, "spec": {"containers": [{"name": "web", "image": "nginx"}]}}


def until(is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline
        threading.Event().wait(0.05)


def assets(home: Path, *options: str) -> Path:
    command = [sys.executable, "-m", "kube", "envtest", *options]
    done = subprocess.run(command, env=os.environ | {"HOME": str(home)}, capture_output=True, check=True)
    return Path(done.stdout.decode().strip())


@contextmanager
def reserved_port() -> Iterator[int]:
    """On Linux the bound socket keeps other tests from getting the port, and a server can still listen on it."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        port = holder.getsockname()[1]
        if sys.platform != "linux":
            holder.close()
        yield port


@contextmanager
def started(
    program: Path, flags: list[str], health: HTTPConnection, path: str
) -> Iterator[subprocess.Popen[bytes]]:
    assert b"--insecure-port" not in subprocess.check_output([program, "--help"])

    def is_healthy() -> bool:
        assert process.poll() is None
        with suppress(OSError, HTTPException), closing(health):
            health.request("GET", path)
            with health.getresponse() as answer:
                return answer.status == 200
        return False

    with subprocess.Popen([program, *flags], stdout=subprocess.DEVNULL) as process:
        try:
            until(is_healthy)
            yield process
            was_killed = process.returncode == -9
        finally:
            process.terminate()
    assert was_killed or process.returncode == (-15 if program.name == "etcd" else 0)


class Plane:
    """Like envtest, it has one authority each for the server, the clients and the tokens of service accounts."""

    def __init__(self, folder: Path, port: int) -> None:
        self.folder, self.port = folder, port
        self.serving, self.clients, tokens = (
            CertificateAuthority.create(SeededRandom(seed), f"envtest-{seed}") for seed in range(3)
        )
        self.serving.issue_server_cert(time.time()).write(folder, "apiserver")
        tokens.pair.write(folder, "sa-signer")
        (folder / "client-cert-auth-ca.crt").write_bytes(self.clients.certificate)

    def connect(self, user: str = "admin") -> HTTPSConnection:
        context = ssl.create_default_context(cadata=self.serving.certificate.decode())
        if user:
            groups = ["system:masters"] if user == "admin" else []
            self.clients.issue_client_cert(user, groups, time.time()).write(self.folder, user)
            context.load_cert_chain(self.folder / f"{user}.crt", self.folder / f"{user}.key")
        return HTTPSConnection("127.0.0.1", self.port, context=context, timeout=120)

    def call(self, method: str, path: str, body: object = None, user: str = "admin", **headers: str) -> Any:
        with closing(self.connect(user)) as connection:
            return call(connection, method, path, body, **headers)


def call(connection: HTTPConnection, method: str, path: str, body: object = None, **headers: str) -> Any:
    data = None if body is None else json.dumps(body).encode()
    connection.request(method, path, data, {"Content-Type": "application/json", **headers})
    with connection.getresponse() as answer:
        return json.load(answer) | {"http": answer.status, "warning": answer.getheader("Warning")}


@contextmanager
def envtest(folder: Path, *options: str, appended: Sequence[str] = ()) -> Iterator[Plane]:
    """Without ``appended``, the flags are exactly those of controller-runtime 0.24."""
    programs = assets(folder, *options)
    with ExitStack() as stack:
        etcd_port, port = stack.enter_context(reserved_port()), stack.enter_context(reserved_port())
        url, plane = f"http://127.0.0.1:{etcd_port}", Plane(folder, port)
        flags = [
            f"--advertise-client-urls={url}",
            f"--data-dir={folder}",
            f"--listen-client-urls={url}",
            "--listen-peer-urls=http://localhost:0",
        ]
        stack.enter_context(
            started(programs / "etcd", flags, HTTPConnection("127.0.0.1", etcd_port), "/health")
        )
        flags = [
            "--allow-privileged=true",
            "--authorization-mode=RBAC",
            "--bind-address=127.0.0.1",
            f"--cert-dir={folder}",
            f"--client-ca-file={folder}/client-cert-auth-ca.crt",
            "--disable-admission-plugins=ServiceAccount",
            f"--etcd-servers={url}",
            f"--secure-port={port}",
            f"--service-account-issuer=https://127.0.0.1:{port}/",
            f"--service-account-key-file={folder}/sa-signer.crt",
            f"--service-account-signing-key-file={folder}/sa-signer.key",
            "--service-cluster-ip-range=10.0.0.0/24",
            *appended,
        ]
        stack.enter_context(started(programs / "kube-apiserver", flags, plane.connect(""), "/healthz"))
        yield plane


class Refusal(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        response = {
            "uid": review.pop("request")["uid"],
            "allowed": False,
            "status": {"message": "no widgets"},
        }
        body = json.dumps(review | {"response": response}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@pytest.mark.long
class TestByDefault:
    @pytest.fixture(scope="class")
    @staticmethod
    def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Plane]:
        with envtest(tmp_path_factory.mktemp("envtest")) as running:
            yield running

    def test_only_the_api_server_runs_and_no_warning_says_so(self, plane: Plane) -> None:
        pod = plane.call("POST", PODS, POD)
        assert (pod["http"], pod["warning"]) == (201, None)
        assert "serviceAccountName" not in pod["spec"]
        for path in ("/api/v1/nodes", "/api/v1/namespaces/kube-system/serviceaccounts"):
            assert plane.call("GET", path)["items"] == []

    def test_services_get_addresses_of_the_given_range(self, plane: Plane) -> None:
        path = "/api/v1/namespaces/default/services"
        made = plane.call("POST", path, {"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}})
        assert made["spec"]["clusterIP"].startswith("10.0.0.")
        assert plane.call("GET", f"{path}/kubernetes")["spec"]["clusterIP"] == "10.0.0.1"

    def test_certificates_and_tokens_name_users_without_rights(self, plane: Plane) -> None:
        assert 'User "jane" cannot list' in plane.call("GET", PODS, user="jane")["message"]
        path = "/api/v1/namespaces/default/serviceaccounts"
        plane.call("POST", path, {"metadata": {"name": "robot"}})
        token = plane.call("POST", f"{path}/robot/token", {"spec": {}})["status"]["token"]
        refusal = plane.call("GET", PODS, user="", Authorization=f"Bearer {token}")
        assert 'User "system:serviceaccount:default:robot" cannot list' in refusal["message"]

    def test_crds_and_webhooks_can_be_installed(self, plane: Plane) -> None:
        version = {
            "name": "v1",
            "served": True,
            "storage": True,
            "schema": {"openAPIV3Schema": {"type": "object"}},
        }
        names = {"plural": "widgets", "kind": "Widget"}
        spec = {"group": "example.com", "scope": "Cluster", "names": names, "versions": [version]}
        definition = {"metadata": {"name": "widgets.example.com"}, "spec": spec}
        assert (
            plane.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)["http"]
            == 201
        )
        until(lambda: plane.call("GET", "/apis/example.com/v1").get("resources"))
        with ThreadingHTTPServer(("127.0.0.1", 0), Refusal) as server:
            context = create_server_context(plane.serving.issue_server_cert(time.time()), b"")
            server.socket = context.wrap_socket(server.socket, server_side=True)
            rule = {
                "apiGroups": ["example.com"],
                "apiVersions": ["v1"],
                "resources": ["*"],
                "operations": ["*"],
            }
            hook = {
                "name": "widgets.example.com",
                "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
                "timeoutSeconds": 30,
                "rules": [rule],
                "clientConfig": {
                    "url": f"https://127.0.0.1:{server.server_port}/validate",
                    "caBundle": b64encode(plane.serving.certificate).decode(),
                },
            }
            path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
            assert (
                plane.call("POST", path, {"metadata": {"name": "widgets"}, "webhooks": [hook]})["http"] == 201
            )
            thread = threading.Thread(target=server.serve_forever, args=(0.05,))
            thread.start()
            try:
                widget = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "one"}}
                assert "no widgets" in plane.call("POST", "/apis/example.com/v1/widgets", widget)["message"]
            finally:
                server.shutdown()
                thread.join()

    def test_a_watch_event_is_sent_before_the_response(self, plane: Plane) -> None:
        late = 0
        with closing(plane.connect()) as watcher, closing(plane.connect()) as writer:
            watcher.request("GET", f"{MAPS}?watch=true")
            with watcher.getresponse() as events:
                for number in range(200):
                    call(writer, "POST", MAPS, {"metadata": {"name": f"map-{number}"}})
                    late += not select.select([watcher.sock], [], [], 0)[0]
                    assert json.loads(events.readline())["object"]["metadata"]["name"] == f"map-{number}"
        # A busy kernel may deliver to two sockets out of order. Without watches_first most events are late.
        assert late < 10


@pytest.mark.long
def test_controllers_and_nodes_can_be_added(tmp_path: Path) -> None:
    with envtest(tmp_path, "--controllers", "garbagecollector,namespace", "--nodes", "1") as plane:
        plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": "short"}})
        uid = plane.call("POST", "/api/v1/namespaces/short/pods", POD)["metadata"]["uid"]
        until(lambda: plane.call("GET", "/api/v1/namespaces/short/pods/web")["status"]["phase"] == "Running")
        owner = {"apiVersion": "v1", "kind": "Pod", "name": "gone", "uid": uid[::-1]}
        assert (
            plane.call("POST", MAPS, {"metadata": {"name": "owned", "ownerReferences": [owner]}})["http"]
            == 201
        )
        until(lambda: plane.call("GET", f"{MAPS}/owned")["http"] == 404)
        plane.call("DELETE", "/api/v1/namespaces/short")
        until(lambda: plane.call("GET", "/api/v1/namespaces/short")["http"] == 404)


@pytest.mark.long
def test_assume_success_lets_a_simulated_pod_succeed(tmp_path: Path) -> None:
    pod = {
        "metadata": {"name": "once"},
        "spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]},
    }
    with envtest(tmp_path, "--nodes", "1", "--assume-success") as plane:
        plane.call("POST", "/api/v1/namespaces/default/pods", pod)
        until(
            lambda: (
                plane.call("GET", "/api/v1/namespaces/default/pods/once")["status"]["phase"] == "Succeeded"
            )
        )


@pytest.mark.long
def test_the_flags_that_a_suite_appends_are_honoured(tmp_path: Path) -> None:
    policy = {
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "rules": [{"level": "Metadata", "users": ["jane"]}],
    }
    (tmp_path / "policy.json").write_text(json.dumps(policy), encoding="utf-8")
    appended = [
        f"--audit-log-path={tmp_path}/audit.log",
        f"--audit-policy-file={tmp_path}/policy.json",
        "--authorization-mode=AlwaysAllow",
        "--disable-admission-plugins=Priority",
        "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
        "--feature-gates=GenericWorkload=true",
    ]
    with envtest(tmp_path, appended=appended) as plane:
        pod = plane.call("POST", PODS, POD, user="jane")
        assert {"serviceAccountName", "priority"}.isdisjoint(pod["spec"])
        assert plane.call("GET", "/apis/scheduling.k8s.io/v1beta1/podgroups")["items"] == []
        with closing(plane.connect("")) as anonymous:
            anonymous.request("GET", "/api/v1/secrets")
            assert anonymous.getresponse().status == 401
    events = map(json.loads, (tmp_path / "audit.log").read_bytes().splitlines())
    assert {(event["verb"], event["objectRef"]["resource"]) for event in events} == {("create", "pods")}
