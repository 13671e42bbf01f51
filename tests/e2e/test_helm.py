"""Helm installs, upgrades and removes a chart, and kubectl applies the same manifests from either side."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.e2e.harness import Kubectl, find_helm

pytestmark = pytest.mark.long

CHART = Path(__file__).with_name("chart")
KINDS = "all,configmaps,secrets,poddisruptionbudgets,widgets"

Helm = Callable[..., str]


@pytest.fixture
def helm(kubectl: Kubectl, namespace: str) -> Helm:
    """Runs a command of Helm, which must succeed unless it ``fails``, in the test's namespace."""
    program = find_helm()

    def run(command: str, *arguments: str, fails: bool = False) -> str:
        done: subprocess.CompletedProcess[str] = subprocess.run(
            [program, command, "shop", *arguments, "-n", namespace],
            capture_output=True,
            text=True,
            timeout=60,
            env=kubectl.environment,
            check=False,
        )
        assert bool(done.returncode) is fails, done.stdout + done.stderr
        return done.stdout + (done.stderr if command == "test" else "")

    return run


def left(kubectl: Kubectl, namespace: str) -> set[str]:
    """Returns the names of all objects, except those of a new namespace."""
    names = kubectl("get", KINDS, "-n", namespace, "-o", "name").split()
    return set(names) - {"configmap/kube-root-ca.crt"}


@pytest.mark.parametrize("side", ["true", "false"])
def test_a_release_lives_from_install_to_uninstall(
    kubectl: Kubectl, namespace: str, helm: Helm, side: str
) -> None:
    wait = ("--wait", "--timeout", "30s")
    image = (
        "get",
        "-n",
        namespace,
        "deployment/shop-web",
        "-o",
        "jsonpath={.spec.template.spec.containers[0].image}",
    )
    helm("install", str(CHART), *wait, f"--server-side={side}")
    assert kubectl("get", "widget/shop", "-n", namespace, "-o", "jsonpath={.spec.size}") == "2"
    assert (
        kubectl("get", "statefulset/shop-db", "-n", namespace, "-o", "jsonpath={.status.readyReplicas}")
        == "1"
    )
    assert not [name for name in left(kubectl, namespace) if "migrate" in name]

    helm("upgrade", str(CHART), *wait, "--set", "replicas=3,image=nginx:2")
    assert kubectl(*image) == "nginx:2"
    assert kubectl("get", "widget/shop", "-n", namespace, "-o", "jsonpath={.spec.size}") == "3"
    helm("rollback", "1", *wait)
    assert kubectl(*image) == "nginx:1"
    assert len(helm("history").splitlines()) == 4

    helm("uninstall", *wait)
    kubectl.gone("get", "pods", "-n", namespace, "-o", "name")
    assert left(kubectl, namespace) == set()


@pytest.mark.parametrize("side", ["--server-side", "--server-side=false"])
def test_the_manifests_apply_from_either_side(
    kubectl: Kubectl, namespace: str, helm: Helm, side: str
) -> None:
    kubectl("apply", "-f", str(CHART / "crds"))
    kubectl("wait", "--for=condition=Established", "crd/widgets.shop.example", "--timeout=30s")
    manifests = helm("template", str(CHART), "--no-hooks")
    apply = ("apply", side, "-n", namespace, "-f", "-")
    kubectl(*apply, stdin=manifests)
    kubectl("rollout", "status", "-n", namespace, "deployment/shop-web", "--timeout=30s")
    kubectl("rollout", "status", "-n", namespace, "statefulset/shop-db", "--timeout=30s")
    versions = ("get", "-n", namespace, KINDS, "-o", "jsonpath={.items[*].metadata.resourceVersion}")
    before = kubectl(*versions)
    kubectl(*apply, stdin=manifests)
    assert kubectl(*versions) == before
    kubectl("delete", "-n", namespace, "--timeout=30s", "-f", "-", stdin=manifests)
    kubectl.gone("get", "pods", "-n", namespace, "-o", "name")
    assert left(kubectl, namespace) == set()


def test_a_helm_test_that_is_only_simulated_does_not_pass(helm: Helm, tmp_path: Path) -> None:
    chart = tmp_path / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    (chart / "templates/test.yaml").write_text(
        "apiVersion: v1\nkind: Pod\nmetadata: {name: smoke, annotations: {helm.sh/hook: test}}\n"
        "spec: {restartPolicy: Never, containers: [{name: a, image: curl}]}"
    )
    helm("install", str(chart))
    said = helm("test", "--timeout=1s", fails=True)
    assert "does not run curl, so this pod will never end" in said
