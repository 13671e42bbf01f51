"""The flags for certificates, authenticating proxies, extension servers and several issuers."""

import json
import ssl
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from kube.apiserver.authentication.jwt import SigningKey
from kube.apiserver.authentication.service_account_claims import ClaimReference, TokenBinding, TokenIssuer
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from tests.cli.envtest.test_programs import Plane, call, envtest, until

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(sys.platform == "win32", reason="the programs are shell scripts"),
]

REVIEWS = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
HEADERS = {"X-User": "jane", "X-Group": "staff", "X-Extra-Acme.com%2Fteam": "blue"}
PROXIES = CertificateAuthority.create(SeededRandom(7), "proxies")


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Plane]:
    folder = tmp_path_factory.mktemp("envtest")
    PROXIES.pair.write(folder, "proxies")
    for name in ("proxy", "other"):
        PROXIES.issue_client_cert(name, ["system:masters"], time.time()).write(folder, f"front-{name}")
    flags = [
        f"--requestheader-client-ca-file={folder}/proxies.crt",
        "--requestheader-allowed-names=proxy",
        "--requestheader-username-headers=X-Remote-User,X-User",
        "--requestheader-group-headers=X-Group",
        "--requestheader-extra-headers-prefix=X-Extra-",
        f"--proxy-client-cert-file={folder}/front-proxy.crt",
        f"--proxy-client-key-file={folder}/front-proxy.key",
        f"--tls-cert-file={folder}/apiserver.crt",
        f"--tls-private-key-file={folder}/apiserver.key",
        f"--cert-dir={folder}/unused",
        "--service-account-issuer=https://old",
    ]
    with envtest(folder, appended=flags) as running:
        yield running


def review_as(plane: Plane, name: str, headers: dict[str, str]):
    context = ssl.create_default_context(cadata=plane.serving.certificate.decode())
    context.load_cert_chain(plane.folder / f"front-{name}.crt", plane.folder / f"front-{name}.key")
    with closing(HTTPSConnection("127.0.0.1", plane.port, context=context, timeout=120)) as connection:
        return call(connection, "POST", REVIEWS, {}, **headers)


def test_only_an_allowed_proxy_can_name_users(plane: Plane) -> None:
    assert review_as(plane, "proxy", HEADERS)["status"]["userInfo"] == {
        "username": "jane",
        "groups": ["staff", "system:authenticated"],
        "extra": {"acme.com/team": ["blue"]},
    }
    assert review_as(plane, "other", HEADERS)["http"] == 401
    assert review_as(plane, "proxy", {})["http"] == 401
    assert (
        plane.call("POST", REVIEWS, {}, user="proxy", **HEADERS)["status"]["userInfo"]["username"] == "proxy"
    )


def test_tokens_of_a_second_issuer_are_accepted(plane: Plane) -> None:
    made = plane.call("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "robot"}})
    binding = TokenBinding(
        namespace="default", serviceaccount=ClaimReference("robot", made["metadata"]["uid"])
    )
    key = SigningKey((plane.folder / "sa-signer.key").read_bytes())
    for issuer, status in (("https://old", 201), ("https://unknown", 401)):
        token = TokenIssuer(key, issuer).issue(binding, ("https://old",), time.time(), 3600, "id")
        assert plane.call("POST", REVIEWS, {}, user="", Authorization=f"Bearer {token}")["http"] == status


class Echo(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        (((_, name),),) = (
            each for each in self.connection.getpeercert()["subject"] if each[0][0] == "commonName"
        )
        seen = {"client": name, "user": self.headers["X-Remote-User"], "forged": self.headers["X-User"]}
        body = json.dumps({"kind": "APIResourceList", "resources": [], "seen": seen}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def test_an_extension_server_gets_the_trusted_ca_and_sees_the_proxy_certificate(plane: Plane) -> None:
    data = plane.call("GET", "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication")[
        "data"
    ]
    assert data["requestheader-client-ca-file"] == PROXIES.certificate.decode()
    assert data["requestheader-username-headers"] == '["X-Remote-User","X-User"]'
    with ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        context = create_server_context(plane.serving.issue_server_cert(time.time()), PROXIES.certificate)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        try:
            spec = {"type": "ExternalName", "externalName": "localhost"}
            plane.call(
                "POST", "/api/v1/namespaces/default/services", {"metadata": {"name": "echo"}, "spec": spec}
            )
            spec = {
                "group": "example.com",
                "version": "v1",
                "groupPriorityMinimum": 1,
                "versionPriority": 1,
                "insecureSkipTLSVerify": True,
                "service": {"namespace": "default", "name": "echo", "port": server.server_port},
            }
            path = "/apis/apiregistration.k8s.io/v1/apiservices"
            plane.call("POST", path, {"metadata": {"name": "v1.example.com"}, "spec": spec})
            until(lambda: '"True"' in json.dumps(plane.call("GET", f"{path}/v1.example.com")))
            until(lambda: "example.com" in json.dumps(plane.call("GET", "/apis")))
            seen = plane.call("GET", "/apis/example.com/v1/widgets", **HEADERS)["seen"]
            assert seen == {"client": "proxy", "user": "admin", "forged": None}
        finally:
            server.shutdown()
            thread.join()
