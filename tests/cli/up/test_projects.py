"""``kube up -f`` takes a project's folder as ``kubectl apply`` does, and says what will not run."""

import json
import os
import re
import subprocess
import sys
import threading
from contextlib import contextmanager
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from kube.base.terminal import to_printable
from kube.cli.errors import CommandError
from kube.cli.up.sources import read_manifests
from kube.sdk import manifest_reader
from tests.cri.programs.workloads import build_deployment, build_pod
from tests.e2e.harness import find_helm, first_kubectl, wait_until
from tests.platforms.home import home_variables

SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n"


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(content if isinstance(content, str) else json.dumps(content))


def read_names(*sources, recursive=False):
    items = manifest_reader.read_manifests(read_manifests(sources, recursive=recursive))
    return [each.tree["metadata"]["name"] for each in items]


def build_workload(name, kind="Deployment", metadata=(), **container):
    tree = json.loads(json.dumps(build_deployment(1, **container)).replace('"web"', f'"{name}"'))
    return tree | {"kind": kind, "metadata": {"name": name, **dict(metadata)}}


class Terminal:
    def __init__(self, home):
        self.home = home
        self.programs = {"kubectl": [first_kubectl()], "kube": [sys.executable, "-m", "kube"]}

    def run(self, line, *, stdin="", code=0):
        program, *words = line.split()
        variables = os.environ | home_variables(self.home) | {"KUBECONFIG": str(self.home / "config")}
        done = subprocess.run(
            [*self.programs[program], *words],
            input=stdin,
            capture_output=True,
            text=True,
            cwd=self.home,
            env=variables,
            check=False,
        )
        assert done.returncode == code, done.stderr
        return done.stdout + done.stderr

    @contextmanager
    def up(self, options, stdin=""):
        output = self.run(f"kube up --detach --name shop --port 0 --kubeconfig config {options}", stdin=stdin)
        try:
            yield output
        finally:
            self.run("kube down shop")

    def wait_for_log(self, pattern):
        log = self.home / ".kube/kube-actors/shop/log"
        wait_until(lambda: re.search(pattern, log.read_text()))
        return re.search(pattern, log.read_text())[0]


@pytest.mark.long
def test_objects_end_up_as_with_kubectl_apply(tmp_path):
    terminal = Terminal(tmp_path)
    saved = {"uid": "11111111-2222-3333-4444-555555555555", "resourceVersion": "4030", "generation": 7}
    objects = [
        build_workload("saved", metadata=saved) | {"status": {"replicas": 9}},
        build_workload("variables", env=[{"name": "A", "value": "b"}, {"name": "A", "value": "$(A)c"}]),
        build_workload("ports", ports=[{"name": each, "containerPort": 80} for each in ("http", "metrics")]),
        build_workload("nulls", metadata={"labels": None}, env=None, resources={"requests": {"cpu": 0.1}}),
    ]
    text = "".join(map(json.dumps, objects))
    read = "kubectl get deployments -o jsonpath={.items[*].spec}"
    with terminal.up("-f - --data-dir data", text):
        terminal.run("kubectl apply -n kube-public -f -", stdin=text)
        assert terminal.run(read) == terminal.run(f"{read} -n kube-public")
    with terminal.up("-f - --data-dir data", json.dumps(build_workload("variables"))):
        assert "env" not in terminal.run(read)


@pytest.mark.long
def test_after_an_edit_it_starts_and_prints_the_commands_that_resolve_what_is_left(tmp_path):
    terminal = Terminal(tmp_path)
    broken = build_workload("db", "StatefulSet", envFrom=[{"secretRef": {"name": "credentials"}}])
    write(tmp_path / "k8s", {"a.json": broken, "b.json": build_pod(args=["1"]), "c.yaml": SECRET})
    with terminal.up("-f k8s --data-dir data"):
        terminal.wait_for_log(r"statefulset/db \(pod db-0\) is not ready.*Create the Secret credentials")
    edited = {"a.json": build_workload("db", "StatefulSet"), "b.json": build_pod(args=["2"]), "c.yaml": ""}
    write(tmp_path / "k8s", edited)
    assert "To replace pod/web" in terminal.run("kube up --port 0 -f k8s --data-dir data", code=1)
    with terminal.up("--data-dir data"):
        terminal.run("kubectl delete pod/web")
    with terminal.up("-f k8s --data-dir data"):
        for target in ("secret/a", "pod db-0"):
            terminal.run(terminal.wait_for_log(f"kubectl --kubeconfig .* delete {target}.*"))
        terminal.run("kubectl rollout status statefulset/db")
    with terminal.up("-f k8s --data-dir data") as output:
        assert " delete " not in output
        assert terminal.run("kubectl get pod/web -o jsonpath={..args}") == '["2"]'
    write(tmp_path / "k8s", {"b.json": build_pod(args=["2"], imagePullPolicy="Sometimes")})
    assert "b.json, line 1" in terminal.run("kube up --port 0 -f k8s --data-dir data", code=1)


@pytest.mark.long
def test_the_dashboard_is_that_of_the_cluster_in_kubeconfig(tmp_path):
    terminal = Terminal(tmp_path)
    terminal.run("kube up --detach --port 0 --nodes 0")
    try:
        with terminal.up("--nodes 0 --dashboard") as output:
            assert terminal.run("kube dashboard") in output
    finally:
        terminal.run("kube down")


def test_kustomizations_and_charts_are_rendered(tmp_path, monkeypatch):
    helm = find_helm()
    for program in (helm, first_kubectl()):
        monkeypatch.setenv("PATH", str(Path(program).parent), prepend=os.pathsep)
    files = {
        "base/kustomization.yaml": "{namePrefix: dev-, resources: [a.yaml]}",
        "base/a.yaml": SECRET,
        "shop/Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}",
        "shop/templates/a.yaml": SECRET.replace("name: a", "name: {{ .Release.Name }} "),
    }
    for hook in ("pre-install", "pre-delete"):
        metadata = f"name: {hook}, annotations: {{helm.sh/hook: {hook}}}"
        files[f"shop/templates/{hook}.yaml"] = SECRET.replace("name: a", metadata)
    write(tmp_path, files)
    assert read_names(tmp_path / "base", tmp_path / "shop") == ["dev-a", "pre-install", "shop"]
    assert read_names(tmp_path, recursive=True) == ["dev-a", "pre-install", "shop"]


def test_a_url_is_downloaded(tmp_path):
    write(tmp_path, {"a.yaml": SECRET})
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert read_names(f"http://127.0.0.1:{server.server_port}/a.yaml") == ["a"]


def test_the_password_in_a_url_is_sent_but_not_shown():
    sent = []

    class Refusing(SimpleHTTPRequestHandler):
        def do_GET(self):
            sent.append(self.headers["Authorization"])
            self.send_error(403)

    with HTTPServer(("127.0.0.1", 0), Refusing) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        with pytest.raises(CommandError, match="403") as raised:
            read_names(f"http://ann:s3cret@127.0.0.1:{server.server_port}/a.yaml")
    assert "s3cret" not in str(raised.value)
    assert sent == ["Basic YW5uOnMzY3JldA=="]


@pytest.mark.parametrize("form", ["[{}]", '{{"rows": [{}]}}'])
def test_a_large_file_of_other_data_is_refused_without_being_parsed_as_yaml(tmp_path, form):
    write(tmp_path, {"dump.json": form.format(",".join(['{"kind": 1}'] * 100_000))})
    with pytest.raises(CommandError, match=r"dump.json is not a Kubernetes manifest"):
        read_names(tmp_path)


def test_printed_logs_lose_their_colours_and_cannot_move_the_cursor():
    assert to_printable(b"\x1b[32;1minfo\x1b[0m \x1b[2A") == "info \\x1b[2A"
