"""``kube shake`` runs an operator as its project deploys it: with RBAC, a webhook, and a certificate of cert-manager."""

import json
import os
import shlex
import sys
from pathlib import Path, PurePosixPath

import click
import pytest
from click.core import ParameterSource

from kube.cli.shake.project import fill_flags_from_project_layout, find_deployed_directory
from kube.shake import manifests
from kube.testing import ShakeSetupError, shake
from tests.cli.shake.test_command import running
from tests.e2e.harness import find_helm, first_kubectl
from tests.platforms import needs
from tests.shake.planted import CRD

pytestmark = needs.shell

MANAGER = """
import base64, http.client, http.server, json, os, socket, ssl, sys, threading

open("pids", "a").write(f"{os.getpid()}\\n")
flags = dict(each.split("=") for each in sys.argv[1:])
metrics = socket.create_server(("127.0.0.1", int(flags["--metrics"].lstrip(":"))))
assert flags["--metrics"] != ":8443" and flags["--debug"] != "127.0.0.1:8080" and flags["--webhook-port"] != "9443"

class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = asked.pop("request")
        asked["response"] = {"uid": request["uid"], "allowed": request["object"]["spec"]["pages"] > 0}
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(asked).encode())

tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(*(f"{os.environ['TMPDIR']}/k8s-webhook-server/serving-certs/tls.{each}" for each in ("crt", "key")))
hook = http.server.HTTPServer(("127.0.0.1", int(flags["--webhook-port"])), Webhook)
hook.socket = tls.wrap_socket(hook.socket, server_side=True)
threading.Thread(target=hook.serve_forever).start()

config = json.load(open(os.environ["KUBECONFIG"]))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.load_verify_locations(cadata=base64.b64decode(config["clusters"][0]["cluster"]["certificate-authority-data"]).decode())
token = open(config["users"][0]["user"]["tokenFile"]).read()

def call(method, path, body=None):
    server = http.client.HTTPSConnection(os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"], context=context)
    server.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {token}", "Content-Type": "application/json"})
    return server.getresponse()

assert os.environ["HOSTNAME"].startswith("manager-")
assert "JAVA_OPTS" not in os.environ  # such a variable could make the host run other programs
namespace = os.environ["WATCH_NAMESPACE"]
for line in call("GET", f"/apis/example.com/v1/namespaces/{namespace}/sites?watch=true"):
    name = json.loads(line)["object"]["metadata"]["name"]
    call("POST", f"/api/v1/namespaces/{namespace}/configmaps", {"metadata": {"name": name}}).read()
"""
INSTALLATION = """
apiVersion: v1
kind: Namespace
metadata: {name: sites}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: manager}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: manager}
rules:
- {apiGroups: [example.com], resources: [sites], verbs: [watch]}
- {apiGroups: [""], resources: [configmaps], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: manager}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: manager}
subjects: [{kind: ServiceAccount, name: manager, namespace: sites}]
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: own}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: serving}
spec: {secretName: serving, dnsNames: [hook.sites.svc], issuerRef: {kind: Issuer, name: own}}
---
apiVersion: v1
kind: Service
metadata: {name: hook}
spec: {selector: {app: manager}, ports: [{port: 443, targetPort: 9443}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: sites, annotations: {cert-manager.io/inject-ca-from: sites/serving}}
webhooks:
- name: sites.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 30
  clientConfig: {service: {name: hook, namespace: sites}}
  rules: [{apiGroups: [example.com], apiVersions: [v1], resources: [sites], operations: [CREATE, UPDATE]}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: manager}
spec:
  replicas: 2
  selector: {matchLabels: {app: manager}}
  template:
    metadata: {labels: {app: manager}}
    spec:
      serviceAccountName: manager
      containers:
      - name: manager
        image: controller:latest
        command: [/manager]
        args: ["--metrics=:8443", "--debug=127.0.0.1:8080", --webhook-port=9443]
        ports: [{name: hook, containerPort: 9443}]
        env: [{name: WATCH_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}, {name: JAVA_OPTS, value: a}]
        resources: {limits: {cpu: 1}}
        readinessProbe: {tcpSocket: {port: hook}, initialDelaySeconds: 600}
        volumeMounts: [{name: serving, mountPath: CERTIFICATES}]
      volumes: [{name: serving, secret: {secretName: serving}}]
""".replace(
    "CERTIFICATES", str(PurePosixPath("/", "tmp", "k8s-webhook-server", "serving-certs"))
)  # a path in the pod
OPERATOR = (sys.executable, "-IS", "manager.py")
ONE_NODE = "--nodes=1"


def write(folder: Path, files: dict[str, str]) -> None:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(content)


def use(program: str, name: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (folder / "bin").mkdir()
    (folder / "bin" / name).symlink_to(program)
    monkeypatch.setenv("PATH", f"{folder / 'bin'}:{os.environ['PATH']}")


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    use(first_kubectl(), "kubectl", tmp_path, monkeypatch)
    sample = "{apiVersion: example.com/v1, kind: Site, metadata: {name: blog}, spec: {pages: 1}}"
    files = {
        "PROJECT": "",
        "manager.py": MANAGER,
        "config/default/kustomization.yaml": "{namespace: sites, resources: [all.yaml, crd.yaml]}",
        "config/default/all.yaml": INSTALLATION,
        "config/default/crd.yaml": CRD.read_text(),
        "config/samples/site.yaml": sample,
    }
    write(tmp_path, files)
    return tmp_path


@pytest.mark.parametrize(
    ("makefile", "expected"),
    [
        ("deploy: manifests\n\tcd config/manager\n\tkubectl apply -k config/other\n", "other"),
        ('deploy:\r\n\t"$(KUSTOMIZE)" build config/other | kubectl apply -f -', "other"),
        ("deploy:\n\ttrue\nundeploy:\n\tkubectl delete -k config/other\n", "default"),
        ("deploy:\n\tkubectl apply -k config/missing\n", "default"),
        ("deploy:\n\tkubectl apply -k config/other\n\tkubectl apply -k config/default\n", "default"),
    ],
)
def test_the_setup_is_what_make_deploy_installs(makefile: str, expected: str, tmp_path: Path) -> None:
    write(tmp_path, {"Makefile": makefile, "config/other/kustomization.yaml": ""})
    assert find_deployed_directory(tmp_path) == tmp_path / "config" / expected


@pytest.mark.parametrize(
    ("source", "nodes"), [(ParameterSource.DEFAULT, 4), (ParameterSource.COMMANDLINE, 1)]
)
def test_a_project_gets_four_nodes_unless_the_user_chooses(
    source: ParameterSource,
    nodes: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    write(tmp_path, {"PROJECT": "", "config/default/all.yaml": "", "config/samples/site.yaml": ""})
    monkeypatch.chdir(tmp_path)
    flags = {"samples": (), "setup": (Path("config/default"),), "nodes": 1}
    with click.Context(click.Command("shake")) as context:
        context.set_parameter_source("nodes", source)
        fill_flags_from_project_layout(flags)
    assert (flags["nodes"], "--nodes 4" in capsys.readouterr().err) == (nodes, nodes == 4)


@needs.proc
@pytest.mark.long
def test_one_command_shakes_a_kubebuilder_project(project: Path) -> None:
    only = ("--only=change", "--only=kill:create *")
    with running(project, ONE_NODE, *only, "-o", "json", "--", *OPERATOR) as process:
        output, errors = process.communicate()
    assert process.returncode == 0, output + errors
    program = shlex.quote(f"controller:latest={shlex.join(OPERATOR)}")
    assert f"--samples config/samples --setup config/default --program {program}\n" in errors
    result = json.loads(output)
    assert [each["trial"] for each in result["outcomes"]] == [
        "change:Site sites/blog set spec.pages to 2",
        "kill:create ConfigMap sites/blog",
    ]
    assert result["leftOut"]["with changes that are refused"] == 1  # the webhook allows no site without pages


@needs.proc
@pytest.mark.long
def test_a_request_that_rbac_refuses_is_a_finding(project: Path) -> None:
    write(project, {"config/default/all.yaml": INSTALLATION.replace("verbs: [create]", "verbs: [get]")})
    flags = (
        "--setup=config/default",
        "--samples=config/samples",
        f"--program=controller={shlex.join(OPERATOR)}",
    )
    with running(project, ONE_NODE, *flags) as process:
        output, errors = process.communicate()
    assert process.returncode == 1, output + errors
    assert "RBAC refuses to let the operator create configmaps in sites" in output
    assert "Not reached:\n  all faults (the operator has changed nothing" in output


@needs.proc
@pytest.mark.long
def test_helm_installs_the_operators_chart_with_its_webhook_and_an_object_of_its_kind(
    project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(Path(find_helm()).parent), prepend=os.pathsep)
    installation = INSTALLATION.replace("sites/serving", "default/serving").replace(".sites.", ".default.")
    files = {
        "Chart.yaml": "{apiVersion: v2, name: sites, version: 1.0.0}",
        "crds/crd.yaml": CRD.read_text(),
        "templates/all.yaml": installation.replace("namespace: sites", "namespace: default"),
        "templates/site.yaml": (project / "config/samples/site.yaml").read_text().replace("blog", "own"),
    }
    write(project / "chart", files)
    policy = "kubectl get validatingwebhookconfiguration sites -o yaml | grep Fail"
    test = f"helm status chart && kubectl get site own && {policy} && kubectl apply -f config/samples"
    flags = ("--setup=chart", f"--test=sh -c '{test}'", "--only=kill:create ConfigMap default/blog")
    with running(project, ONE_NODE, *flags, "--", *OPERATOR) as process:
        output, errors = process.communicate()
    assert process.returncode == 0, output + errors


def test_a_helm_chart_is_rendered_with_its_crds(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    helm = find_helm()
    use(helm, "helm", tmp_path, monkeypatch)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", os.devnull)
    files = {
        "Chart.yaml": "{apiVersion: v2, name: sites, version: 1.0.0}",
        "crds/crd.yaml": CRD.read_text(),
        "templates/map.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: {{ .Release.Name }} }",
    }
    write(tmp_path / "chart", files)
    objects = manifests.read_manifests([tmp_path / "chart"])
    assert [each["metadata"]["name"] for each in objects] == ["sites.example.com", "chart"]


def test_a_missing_tool_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path, {"kustomization.yaml": "resources: []"})
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ShakeSetupError, match="needs kubectl: install it"):
        manifests.read_manifests(tmp_path)


@pytest.mark.parametrize(
    ("setup", "image", "message"),
    [
        (
            INSTALLATION,
            "controller",
            "asks for the CA of sites/serving",
        ),  # without kustomize it is in default
        (
            INSTALLATION.replace("sites/serving", "default/serving"),
            "other",
            "the images are controller:latest",
        ),
    ],
    ids=["certificate", "image"],
)
def test_a_wrong_setup_is_explained(setup: str, image: str, message: str) -> None:
    with pytest.raises(ShakeSetupError, match=message):
        shake("true", "true", setup=setup, image=image)
