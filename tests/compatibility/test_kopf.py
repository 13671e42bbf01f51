"""An operator with kopf: a custom resource with status and finalizer, and the admission webhooks that kopf registers
itself, by the URL of its server on this host.
"""

import gc
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kube.testing.certificates import serving_certificate
from tests.compatibility.rest import Rest

OPERATOR = """
from pathlib import Path

import kopf


@kopf.on.startup()
def configure(settings, **_):
    settings.admission.server = kopf.WebhookServer(
        addr="127.0.0.1", host="127.0.0.1", certfile="{folder}/tls.crt", pkeyfile="{folder}/tls.key", cafile="{folder}/ca.crt"
    )
    settings.admission.managed = "test.kopf.dev"


@kopf.on.login()
def login(**arguments):
    return kopf.login_with_kubeconfig(**arguments)


@kopf.on.mutate("stones.example.com")
def complete(spec, patch, **_):
    patch.spec["colour"] = spec.get("colour", "grey")


@kopf.on.validate("stones.example.com")
def check(spec, warnings, **_):
    if spec.get("weight", 0) > 100:
        raise kopf.AdmissionError("too heavy", code=499)
    if spec["colour"] == "pink":
        warnings.append("pink stones are rare")


@kopf.on.create("stones.example.com")
def lay(spec, patch, **_):
    patch.status["laid"] = spec["colour"]


@kopf.on.delete("stones.example.com")
def clean_up(**_):
    if not Path("{folder}/clean").exists():
        raise kopf.TemporaryError("not clean yet", delay=0.1)
"""

ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
DEFINITION = {
    "metadata": {"name": "stones.example.com"},
    "spec": {
        "group": "example.com",
        "names": {"kind": "Stone", "plural": "stones"},
        "scope": "Namespaced",
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {
                    "openAPIV3Schema": {
                        "type": "object",
                        "properties": {"spec": ANYTHING, "status": ANYTHING},
                    }
                },
            }
        ],
    },
}
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/{}webhookconfigurations/test.kopf.dev"


@pytest.fixture
def operator(kubeconfig: Path, rest: Rest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    kopf = pytest.importorskip("kopf.testing")  # takes seconds, which only the worker with this test pays
    certificate = serving_certificate("127.0.0.1")
    for name, text in zip(("tls.crt", "tls.key", "ca.crt"), certificate, strict=True):
        (tmp_path / name).write_text(text)
    program = tmp_path / "stones.py"
    program.write_text(OPERATOR.format(folder=tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
    rest.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
    with kopf.KopfRunner(["run", "--all-namespaces", "--standalone", str(program)], timeout=30):
        for kind in ("mutating", "validating"):
            rest.until(WEBHOOKS.format(kind), lambda found: bool(found.get("webhooks")))
        yield
    with warnings.catch_warnings():
        # kopf may close its loop before the connections of its server are closed.
        warnings.simplefilter("ignore", ResourceWarning)
        gc.collect()


def stone(name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": "Stone", "metadata": {"name": name}, "spec": spec}


@pytest.mark.long
def test_an_operator_with_webhooks_status_and_finalizer(
    operator: None, rest: Rest, namespace: str, tmp_path: Path
) -> None:
    stones = f"/apis/example.com/v1/namespaces/{namespace}/stones"
    made = rest.create(stones, stone("a", weight=1))
    assert made["spec"] == {"weight": 1, "colour": "grey"}
    reply = rest("POST", stones, stone("b", weight=2, colour="pink"))
    assert reply.headers["Warning"] == '299 - "pink stones are rare"'
    reply = rest("POST", stones, stone("c", weight=101))
    assert (reply.status, reply.json["message"].partition(" denied ")[2]) == (499, "the request: too heavy")

    path = f"{stones}/a"
    rest.until(path, lambda found: found.get("status", {}).get("laid") == "grey")
    deleted = rest.delete(path)
    assert deleted["metadata"]["finalizers"] == ["kopf.zalando.org/KopfFinalizerMarker"]
    rest.until(path, lambda found: "not clean yet" in str(found["metadata"]["annotations"]))
    (tmp_path / "clean").touch()
    rest.gone(path)
