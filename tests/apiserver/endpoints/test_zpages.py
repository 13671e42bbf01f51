"""`/statusz` and `/flagz` of a whole API server."""

from collections.abc import Iterator
from contextlib import closing

import pytest
import yaml

from kube.api.types.authentication_v1 import UserInfo
from kube.testing.thread import cluster_in_thread
from tests.compatibility.rest import Rest

TOKENS = {
    "token-of-monitor": UserInfo(username="monitor", groups=("system:monitoring",)),
    "token-of-jane": UserInfo(username="jane"),
}
PAGES = pytest.mark.parametrize("page", ["statusz", "flagz"])


@pytest.fixture(scope="module")
def rest(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rest]:
    path = tmp_path_factory.mktemp("kube") / "kubeconfig"
    with (
        cluster_in_thread(path, nodes=0, controllers=(), scheduler=False, tokens=TOKENS),
        closing(Rest(path, "token-of-monitor")) as rest,
    ):
        yield rest


def structured(page: str, media: str = "json", version: str = "v1beta1") -> str:
    return f"application/{media};g=config.k8s.io;v={version};as={page.capitalize()}"


@PAGES
@pytest.mark.parametrize("accept", ["", "*/*", "text/plain", "application/json, */*"])
def test_text_is_the_default(rest: Rest, page: str, accept: str):
    reply = rest("GET", f"/{page}", accept=accept)
    assert (reply.status, reply.headers["Content-Type"]) == (200, "text/plain; charset=utf-8")
    assert reply.body.startswith(f"\napiserver {page}\nWarning: ".encode())
    assert b"token-of" not in reply.body


def test_zpages_are_served_as_structured_objects(rest: Rest):
    status = rest.get("/statusz", accept=structured("statusz"))
    assert (status["kind"], status["apiVersion"]) == ("Statusz", "config.k8s.io/v1beta1")
    assert {"/flagz", "/livez", "/metrics", "/version"} <= set(status["paths"])
    assert "/apis" not in status["paths"]
    flags = yaml.safe_load(rest("GET", "/flagz", accept=structured("flagz", "yaml")).body)["flags"]
    assert flags["authorization-mode"] == "[Node,RBAC]"


@PAGES
def test_an_object_must_be_asked_for_by_a_known_version(rest: Rest, page: str):
    for accept in ("application/json", structured(page, version="v2"), structured("other")):
        assert rest("GET", f"/{page}", accept=accept).status == 406
    assert (
        "deprecated"
        in rest("GET", f"/{page}", accept=structured(page, version="v1alpha1")).headers["Warning"]
    )


@PAGES
def test_other_users_may_not_read_them(rest: Rest, page: str):
    with closing(Rest(rest.kubeconfig, "token-of-jane")) as jane:
        assert jane("GET", f"/{page}", accept="*/*").status == 403
