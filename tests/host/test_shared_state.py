"""A cluster neither disturbs nor depends on what the host shares with it: imports, patches and trusted CAs."""

import asyncio
import os
import re
import subprocess
import sys
from importlib.util import find_spec
from unittest import mock

import pytest

from kube import Cluster
from kube.actors import Actor
from kube.base.logging import notify_warning_listeners
from kube.testing import KubeServer
from tests.e2e.harness import missing
from tests.platforms.home import home_variables

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  minReadySeconds: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: nginx}]}
"""

WORK = f"""
import asyncio, contextlib, http.client, ssl, sys, threading
import kube
from kube.base.wire import pem
from kube.testing import KubeServer

def report(event, arguments):
    if event == "import" and threading.current_thread() is not threading.main_thread() and not is_client():
        print(arguments[0])

def is_client():
    return threading.current_thread().name == "client"

LARGE = "data:\\n" + "".join(f"  key{{number}}: value\\n" for number in range(5000))
OBJECTS = [{DEPLOYMENT!r}, '''
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {{name: cakes.shop.example}}
spec:
  group: shop.example
  scope: Namespaced
  names: {{kind: Cake, plural: cakes}}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {{openAPIV3Schema: {{type: object, x-kubernetes-validations: [{{rule: "self.kind.matches('C')"}}]}}}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{name: a}}
spec:
  schedule: "@daily"
  jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, containers: [{{name: a, image: a, command: ["true"]}}]}}}}}}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {{name: a}}
webhooks:
- name: a.shop.example
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  clientConfig: {{url: "URL/absent"}}
  rules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}}]
''']

def send_requests(connection):
    tls = pem.create_client_tls_context(connection.ca)
    pem.load_cert_chain_from_pem(tls, connection.client_certificate, connection.client_key)
    yaml = "application/yaml"
    for method, path, body, accept in [
        ("POST", "/api/v1/namespaces/default/configmaps", "metadata: {{name: a}}\\n" + LARGE, yaml),
        ("GET", "/openapi/v2", None, "application/json"),
        ("GET", "/openapi/v3/apis/apps/v1", None, "application/json"),
        ("GET", "/api/v1/configmaps", None, "application/vnd.kubernetes.protobuf"),
        ("GET", "/api/v1/pods", None, "application/json;as=Table;g=meta.k8s.io;v=v1"),
        ("GET", "/metrics", None, "*/*"),
    ]:
        with contextlib.closing(http.client.HTTPSConnection(connection.server[8:], context=tls)) as channel:
            channel.request(method, path, body, {{"Content-Type": yaml, "Accept": accept}})
            response = channel.getresponse()
            assert response.status < 300, response.read()
            response.read()
    sent.append(True)

async def embedded():
    async with kube.Cluster(name="shop", data_dir="data") as cluster:
        await cluster.client.apply([each.replace("URL", cluster.url) for each in OBJECTS])
        await cluster.client.wait_for("deploy/web")
        client = threading.Thread(target=send_requests, args=[cluster.kubeconfig().connection()], name="client")
        client.start()
        await asyncio.to_thread(client.join)
        await cluster.health()

def in_a_thread():
    with KubeServer(data_dir="data") as server:
        server.client.apply([each.replace("URL", server.url) for each in OBJECTS])
        server.client.wait_for("deploy/web")
        send_requests(kube.load_kubeconfig(server.kubeconfig).connection())
        server.health()
        server.report()

sent = []
sys.addaudithook(report)
asyncio.run(embedded()) if sys.argv[1] == "Cluster" else in_a_thread()
assert sent
"""


def require(package):
    if find_spec(package) is None:
        missing(package, "not installed: pip install -e '.[dev-libraries]'")


def run_program(program, folder, *arguments, **variables):
    done = subprocess.run(
        [sys.executable, "-c", program, *arguments],
        cwd=folder,
        env={**os.environ, **home_variables(folder), **variables},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


@pytest.mark.long
@pytest.mark.parametrize("kind", ["Cluster", "KubeServer"])
def test_no_module_is_imported_in_a_thread_beside_the_hosts_code(tmp_path, kind):
    assert run_program(WORK, tmp_path, kind) == []


@pytest.mark.long
def test_a_cluster_calls_nothing_that_a_test_has_mocked():
    names = ("sleep", "gather", "to_thread", "timeout", "get_running_loop", "Event", "Lock")
    mocks = {name: mock.MagicMock() for name in names}
    frozen = mock.patch("time.monotonic", return_value=0.0)
    with KubeServer() as server, mock.patch.multiple(asyncio, **mocks), frozen:
        server.client.wait_for(server.client.apply(DEPLOYMENT)[0])
        server.settled(0.1)
    assert [name for name, each in mocks.items() if each.called] == []


TIME_TRAVEL = f"""
import time_machine

from kube.testing import KubeServer

with KubeServer() as server, time_machine.travel("2099-01-01", tick=False):
    print(server.client.wait_for(server.client.apply({DEPLOYMENT!r})[0]).metadata.creation_timestamp[:4])
"""


@pytest.mark.long
def test_a_cluster_keeps_the_real_time_while_a_test_travels(tmp_path):
    assert run_program(TIME_TRAVEL, tmp_path) != ["2099"]


UNDER_GEVENT = """
from gevent import monkey
monkey.patch_all()
import asyncio
from kube.testing import KubeServer

with KubeServer() as first, KubeServer(nodes=2) as second:
    asyncio.run(asyncio.sleep(0))
    print(*(len(each.client.list("nodes").items) for each in (first, second)))
"""


@pytest.mark.long
def test_under_gevent_the_host_can_run_its_own_loop_beside_two_servers(tmp_path):
    require("gevent")
    assert run_program(UNDER_GEVENT, tmp_path) == ["1", "2"]


SYSTEM_CA = """
import asyncio, pathlib, ssl, time
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.base.acceptor import ConnectionAcceptor
from kube.base.chance import SeededRandom
from kube.base.wire import pem
from kube.etcd.tls import TLSFiles

now = time.time()
own, company = (CertificateAuthority.create(SeededRandom(name), name) for name in ("own", "company"))
pathlib.Path("system.pem").write_bytes(company.certificate)
pathlib.Path("own.pem").write_bytes(own.certificate)
pair = own.issue_server_cert(now)
pair.write(pathlib.Path(), "server")
clients = []
for ca in (own, company, own):
    clients.append(pem.create_client_tls_context(insecure=True))
    user = ca.issue_admin_cert(now)
    pem.load_cert_chain_from_pem(clients[-1], user.certificate, user.key)

import truststore
truststore.inject_into_ssl()

class Greeter(asyncio.Protocol):
    def connection_made(self, transport):
        transport.write(b"served")
        transport.close()

async def main():
    files = TLSFiles(*map(pathlib.Path, ("server.crt", "server.key", "own.pem")))
    for context in (create_server_context(pair, own.certificate), files.server_context()):
        acceptor = ConnectionAcceptor(Greeter, context)
        await acceptor.listen("127.0.0.1", 0)
        for tls in clients:
            try:
                reader, writer = await asyncio.open_connection(*acceptor.address, ssl=tls)
                print((await reader.read()).decode() or "refused")
                writer.close()
            except OSError:
                print("refused")
        await acceptor.aclose()

asyncio.run(main())
"""


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="only there can SSL_CERT_FILE add a CA to the system's")
def test_no_server_accepts_a_client_certificate_of_the_systems_cas(tmp_path):
    require("truststore")
    outcomes = run_program(SYSTEM_CA, tmp_path, SSL_CERT_FILE=str(tmp_path / "system.pem"))
    assert outcomes == ["served", "refused", "served"] * 2


async def test_two_clusters_on_one_loop_share_no_findings():
    class Baker(Actor):
        def receive(self, message):
            notify_warning_listeners(message, {})  # as a component's warning does

    async with Cluster(nodes=0) as first, Cluster(nodes=0) as second:
        for cluster, message in ((first, "out of cake"), (second, "out of pie")):
            await (await cluster.system.start(Baker, name="baker")).ask(message, timeout=30)
        found = [re.findall(r"out of \w+", str(await each.health())) for each in (first, second)]
        assert found == [["out of cake"], ["out of pie"]]
