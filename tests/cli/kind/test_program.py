"""The programs of ``kube kind``, called as scripts call them."""

import asyncio
import json
import os
import shlex
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from kube import Client
from kube.cli.kind.arguments import rewrite_arguments
from kube.cli.kind.docker import parse_build_tags
from kube.cli.kind.program import kind
from kube.client.kubeconfig import kubeconfig
from tests.cli.kind.harness import Shell, require_runtime
from tests.cri.programs.workloads import build_pod
from tests.docs.test_real_containers import save
from tests.e2e.harness import READY, first_kubectl

pytestmark = pytest.mark.skipif(os.name == "nt", reason="the programs are shell scripts")
HEAD = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Shell]:
    made = Shell(tmp_path)
    yield made
    made.run("$(kube kind)/kind delete clusters --all; kube down --all")


@pytest.mark.long
def test_a_cluster_is_created_used_and_deleted(shell: Shell) -> None:
    other = kubeconfig.build_kubeconfig("kind-real", "https://127.0.0.1:1", ca=b"", token="t")
    kubeconfig.write(shell.kubeconfig, other)
    shell.install("--runtime simulated")
    assert shell.run("kind get clusters").stderr == "No kind clusters found.\n"
    config = HEAD + "name: shop\nnodes: [{role: control-plane}, {role: worker}, {role: worker}]"
    said = shell.run("kind create cluster --config - --wait 1m --image kindest/node:v1.37.0", config).stderr
    assert 'Set kubectl context to "kind-shop"' in said
    written = kubeconfig.load(shell.kubeconfig)
    assert written.contexts[written.current_context] == {"cluster": "kind-shop", "user": "kind-shop"}
    assert shell.run("kind get clusters").stdout == "shop\n"
    nodes = shell.run("KIND_CLUSTER_NAME=shop kind get nodes").stdout
    assert nodes == "shop-control-plane\nshop-worker\nshop-worker2\n"
    assert "already exist" in shell.run("kind create cluster -n shop", code=1).stderr
    assert "is not loaded" in shell.run("kind load docker-image web -n shop").stderr
    assert 'unknown node: "x"' in shell.run("kind load docker-image web -n shop --nodes x", code=1).stderr
    shell.run("kind get kubeconfig -n shop >printed; kind -q export kubeconfig -n shop --kubeconfig exported")
    shell.run("umask 022; kube kubeconfig --name kind-shop >other; kind get kubeconfig -n shop >third")
    assert [(shell.home / each).stat().st_mode & 0o777 for each in ("other", "third")] == [0o600, 0o600]
    assert kubeconfig.load(shell.home / "printed").users == kubeconfig.load(shell.home / "exported").users

    said = shell.run("kind delete clusters shop real").stderr
    assert 'Deleted nodes: ["shop-control-plane" "shop-worker" "shop-worker2"]' in said
    left = kubeconfig.load(shell.kubeconfig)
    assert (left.clusters, left.users, left.contexts) == (other.clusters, other.users, other.contexts)
    assert shell.run("kind delete cluster -n shop -q").stderr == ""
    assert shell.run("kind get nodes -n shop").stdout == ""


@pytest.mark.long
def test_a_stopped_or_killed_cluster_starts_again_with_its_data(shell: Shell) -> None:
    async def use(call):
        async with Client.from_kubeconfig(shell.kubeconfig) as client:
            return await call(client)

    shell.install("--runtime simulated")
    shell.run("kind create cluster")
    asyncio.run(use(lambda client: client.apply("{apiVersion: v1, kind: Secret, metadata: {name: kept}}")))
    shell.run("kube down kind-kind")
    assert shell.run("kind get clusters").stdout == "kind\n"
    assert "kind start cluster" in shell.run("kind create cluster", code=1).stderr
    shell.run("kind start cluster")
    (facts,) = json.loads(shell.run("kube list -o json").stdout)
    shell.run(f"kill -KILL {facts['pid']}; kube down kind-kind; kind start cluster")
    assert asyncio.run(use(lambda client: client.get("secret/kept")))
    shell.run("kube down kind-kind; kind delete cluster")
    assert not list(shell.home.rglob("store.json"))
    shell.run("kind create cluster")
    assert asyncio.run(use(lambda client: client.get("secret/kept", missing_ok=True))) is None


@pytest.mark.long
def test_a_failed_start_leaves_no_cluster(shell: Shell) -> None:
    shell.install("--runtime simulated")
    with socket.create_server(("127.0.0.1", 0)) as busy:
        config = HEAD + f"networking: {{apiServerPort: {busy.getsockname()[1]}}}"
        said = shell.run("kind create cluster --config -", config, code=1).stderr
    assert "ERROR: failed to create cluster: " in said
    shell.kubeconfig.write_text("[")
    assert "ERROR: error loading config file" in shell.run("kind create cluster", code=1).stderr
    assert shell.run("kind get clusters").stdout == ""


@pytest.mark.long
def test_usage_errors_are_reported(shell: Shell) -> None:
    shell.install("--runtime simulated")
    for command, message in {
        "build node-image": "kind build is not supported",
        "create cluster --name ../x": "not a valid cluster name",
        "create cluster --wait 5": 'invalid argument "5" for "--wait"',
        "get kubeconfig --internal": "--internal",
        "create cluster --retain=maybe": 'invalid argument "maybe" for "--retain"',
        "create cluster --config missing": "No such file or directory: 'missing'",
        "export logs": 'unknown cluster "kind"',
    }.items():
        said = shell.run(f"kind {command}", code=1).stderr
        assert said.startswith("ERROR: ")
        assert message in said
    assert "_KIND_COMPLETE" in shell.run("kind completion zsh").stdout
    assert shell.run("kind version").stdout.startswith("kind v0.")
    assert "oci would pull a," in shell.run("kube kind --program a=true", code=2).stderr


@pytest.mark.long
def test_simulated_nodes_run_the_rules_and_can_require_them(shell: Shell) -> None:
    (shell.home / "programs.yaml").write_text("first: echo one")
    shell.install(
        "--runtime simulated --programs programs.yaml --host-image 'second=echo two' --require-programs"
    )
    shell.run("cd / && kind create cluster")
    assert "stands in for it" in shell.run("kind load docker-image first").stderr

    async def run_pods() -> None:
        async with Client.from_kubeconfig(shell.kubeconfig) as client:
            names = "first", "second", "third"
            await client.apply(
                [build_pod(each, image=each, spec={"restartPolicy": "Never"}) for each in names]
            )
            for name, reason in zip(names, ("Completed", "Completed", "ImagePull"), strict=True):
                while reason not in str((await client.get("pod", name)).status.container_statuses):  # noqa: ASYNC110  # a watch's connection can outlast this short-lived loop
                    await asyncio.sleep(0.1)
            assert [await client.logs(each) for each in names[:2]] == ["one\n", "two\n"]

    asyncio.run(run_pods())


@pytest.mark.long
def test_docker_skips_only_the_builds_of_host_images(shell: Shell) -> None:
    shell.install("--host-image shop --skip-docker-build")
    assert "Skipped the build of shop:dev" in shell.run("docker build -t shop:dev .").stderr
    shell.run("docker build -t shop -t other . && docker ps")
    assert (shell.home / "calls").read_text() == "build -t shop -t other .\nps\n"


@pytest.mark.parametrize(
    ("command", "tags"),
    [
        ("buildx build --tag=a -t b .", ["a", "b"]),
        ("build -t a --push .", []),
        ("build -t a --output=type=tar .", []),
        ("run -t a", []),
        ("", []),
    ],
)
def test_builds_are_recognized(command: str, tags: list[str]) -> None:
    assert parse_build_tags(command.split()) == tags


@pytest.mark.parametrize(
    ("given", "rewritten"),
    [
        ("create cluster --retain=false -n=a", "create cluster -n a"),
        ("create --name cluster cluster --retain=1", "create cluster --name cluster --retain"),
        ("delete clusters --all --all=false a", "delete clusters a"),
        ("help get nodes", "get nodes --help"),
        ("", "--help"),
    ],
)
def test_the_command_line_has_the_syntax_of_cobra(given: str, rewritten: str) -> None:
    assert rewrite_arguments(kind, given.split()) == rewritten.split()


PATCHED = """
networking: {ipFamily: dual}
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  apiServer:
    extraArgs: {audit-policy-file: /policies/audit.yaml, audit-log-path: /policies/audit.log, runtime-config: batch/v1=false}
    certSANs: [docker]
    extraVolumes: [{name: policies, hostPath: /files, mountPath: /policies}]
  controllerManager: {extraArgs: {controllers: "*,-deployment"}}
  scheduler: {extraArgs: {config: /files/scheduler.yaml, v: "3"}}
- |
  kind: KubeletConfiguration
  maxPods: 200
  systemReserved: {cpu: 500m}
  kubeReserved: {cpu: 1}
nodes:
- extraMounts: [{hostPath: ., containerPath: /files}]
"""
SCHEDULER = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}
profiles: [{schedulerName: own}]
"""


@pytest.mark.long
def test_a_running_cluster_has_the_settings_of_the_patches(shell: Shell) -> None:
    (shell.home / "scheduler.yaml").write_text(SCHEDULER)
    (shell.home / "audit.yaml").write_text(
        "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata, verbs: [create]}]}"
    )
    shell.install("--runtime simulated --kubernetes-version 1.35 --feature-gates HostnameOverride=false")
    said = shell.run("kind create cluster --config -", HEAD + PATCHED).stderr
    assert "scheduler.extraArgs.v has no effect" in said

    def kubectl(arguments: str, code: int = 0) -> str:
        return shell.run(f"{shlex.quote(first_kubectl())} {arguments}", code=code).stdout

    assert json.loads(kubectl("get --raw /version"))["minor"] == "35"
    (node,) = json.loads(kubectl("get nodes -o json"))["items"]
    assert (node["status"]["allocatable"]["pods"], node["status"]["allocatable"]["cpu"]) == ("200", "30500m")
    kubectl("get nodes --tls-server-name docker")
    kubectl("get nodes --tls-server-name other", code=1)
    kubectl("get --raw /apis/batch/v1", code=1)
    kubectl("create deployment idle --image a")
    overrides = json.dumps({"spec": {"schedulerName": "own", "hostnameOverride": "a"}})
    kubectl(f"run web --image a --overrides {shlex.quote(overrides)}")
    kubectl(f"wait pod/web --for condition=Ready --timeout {READY}s")
    (pod,) = json.loads(kubectl("get pods,replicasets -o json"))["items"]
    assert "hostnameOverride" not in pod["spec"]
    assert [":" in each["ip"] for each in pod["status"]["podIPs"]] == [False, True]
    assert "fd00:10:96::/112" in kubectl("get servicecidrs")
    assert '"name":"idle"' in (shell.home / "audit.log").read_text()


NETWORKED = """
networking: {podSubnet: 10.50.0.0/16, serviceSubnet: 10.60.0.0/24}
nodes:
- extraPortMappings: [{containerPort: 80}]
- role: worker
  extraPortMappings: [{containerPort: 80}]
  extraMounts: [{hostPath: data, containerPath: /files, readOnly: true}]
"""
PODS = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  volumes: [{name: files, hostPath: {path: /files/www, type: Directory}}]
  containers:
  - name: web
    image: busybox:1.36
    imagePullPolicy: Never
    command: [sh, -c, 'touch /www/new; nslookup kubernetes.default.svc.cluster.local; exec httpd -f -h /www']
    ports: [{containerPort: 80, hostPort: 80}]
    readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
    volumeMounts: [{name: files, mountPath: /www}]
"""


def test_real_nodes_have_the_ports_mounts_subnets_and_images(real_node: None, shell: Shell) -> None:
    require_runtime("oci")
    (shell.home / "data/www").mkdir(parents=True)
    (shell.home / "data/www/index.html").write_text("hello")
    save(shell.home / "image.tar")
    shell.install("")
    shell.environment["KIND_CLUSTER_NAME"] = "shop8140"  # the hashes of its two node names are equal
    shell.run("kind create cluster --config - && kind load docker-image busybox:1.36", HEAD + NETWORKED)
    shell.run("kind load image-archive image.tar")

    kubectl = shlex.quote(first_kubectl())
    shell.run(
        f"{kubectl} apply -f - && {kubectl} wait pod/web --for condition=Ready --timeout {READY}s", PODS
    )

    def get(port: int) -> bytes:
        with (
            suppress(ConnectionResetError, BrokenPipeError),
            socket.create_connection(("127.0.0.1", port), READY) as connection,
        ):
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return b"".join(iter(lambda: connection.recv(4096), b""))
        return b""

    assert shell.run(f"{kubectl} get pod web -o jsonpath={{.status.podIP}}").stdout.startswith("10.50.")
    ports = json.loads(shell.run("kube list -o json").stdout)[0]["published"]
    assert get(ports["shop8140-worker:80/tcp"]).endswith(b"hello")
    assert get(ports["shop8140-control-plane:80/tcp"]) == b""
    assert shell.run("kind export logs logs").stdout == "logs\n"
    (log,) = shell.home.glob("logs/shop8140-worker/pods/default_web_*/web/0.log")
    assert "Read-only file system" in log.read_text()
    assert "10.60.0.1\n" in log.read_text()


@pytest.mark.long
async def test_kube_system_shows_the_components_and_pods_follow_the_rules(shell: Shell) -> None:
    (shell.home / "rules.yaml").write_text("pods: [{image: web, script: {exit-code: 3}}]")
    (shell.home / "nodes.yaml").write_text("nodes: [{name: a}]")
    assert "needs --runtime simulated" in shell.run("kube kind --simulation rules.yaml", code=2).stderr
    assert "has nodes" in shell.run("kube kind --runtime simulated --simulation nodes.yaml", code=1).stderr
    shell.install("--runtime simulated --simulation rules.yaml")
    roles = "nodes: [{role: control-plane}, {role: control-plane}, {role: worker}]"
    shell.run("cd /; kind create cluster --config -", HEAD + roles)
    async with Client.from_kubeconfig(shell.kubeconfig) as client:
        pods = await client.list("pods", namespace="kube-system", field_selector="status.phase=Running")
        assert {(pod.metadata.labels["component"], pod.spec.node_name) for pod in pods} == {
            (component, node)
            for component in ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
            for node in ("kind-control-plane", "kind-control-plane2")
        }
        await client.apply(build_pod(spec={"restartPolicy": "Never"}))
        await client.wait_for("pod/web", "Error", timeout=READY)
        assert await client.logs(pods[0]) == ""
        await client.delete(pods[0])
        await client.wait_for_deletion(pods[0], timeout=READY)
        await client.wait_for("pod", pods[0].metadata.name, namespace="kube-system", timeout=READY)
        assert (await client.get(pods[1])).metadata.uid == pods[1].metadata.uid
