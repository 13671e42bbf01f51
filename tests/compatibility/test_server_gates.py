"""The API server's own feature gates in both positions. A real kube-apiserver checks the expected results."""

import base64
import gzip
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kube.api.releases.features import resolve_features
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.wire.certificate_request import parse_certificate_request
from kube.testing.thread import cluster_in_thread
from tests.compatibility.rest import SECONDS, Reply, Rest
from tests.real_apiserver import real_apiserver

CORE = "/api/v1/namespaces/default"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
NODE = {"Impersonate-User": "system:node:n", "Impersonate-Group": "system:nodes"}
POD = {"containers": [{"name": "a", "image": "a"}], "serviceAccountName": "a"}


class Server(NamedTuple):
    rest: Rest
    ca: CertificateAuthority

    def ensure(self, path: str, name: str, **body: Any) -> Any:
        reply = self.rest("POST", path, {"metadata": {"name": name}, **body})
        assert reply.status in (201, 409), reply.body
        return self.rest.get(f"{path}/{name}")

    def grant(self, user: str, verb: str, group: str, *resources: str, **rule: Any) -> None:
        rules = [{"verbs": [verb], "apiGroups": [group], "resources": resources, **rule}]
        name = f"{user}-{verb}"
        self.ensure(f"{RBAC}/clusterroles", name, rules=rules)
        role, subject = {"kind": "ClusterRole", "name": name}, {"kind": "User", "name": user}
        self.ensure(f"{RBAC}/clusterrolebindings", name, roleRef=role, subjects=[subject])

    def connect_as(self, name: str, *uids: str) -> Rest:
        key = ec.generate_private_key(ec.SECP256R1())
        request = parse_certificate_request(certificate_request(key, name, *uids))
        client = Rest(self.rest.kubeconfig)
        with tempfile.TemporaryDirectory() as folder, Path(folder, "pair").open("wb") as pair:
            pair.write(self.ca.sign(request, ["client auth"], 3600, time.time()))
            pair.write(
                key.private_bytes(
                    serialization.Encoding.PEM,
                    serialization.PrivateFormat.PKCS8,
                    serialization.NoEncryption(),
                )
            )
            pair.flush()
            client.context.load_cert_chain(pair.name)
        return client


def certificate_request(key: Any, name: str, *uids: str) -> bytes:
    subject = [x509.NameAttribute(x509.ObjectIdentifier("1.3.6.1.4.1.57683.2"), uid) for uid in uids]
    subject.append(x509.NameAttribute(x509.NameOID.COMMON_NAME, name))
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(subject))
    return request.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def outcome(reply: Reply) -> Any:
    """Returns the status of a success, or the cause of a failure."""
    return reply.status if reply.status < 300 else reply.json["message"].split(": ", 1)[-1]


def beta_discovery(server: Server) -> Any:
    accept = "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,application/json"
    return server.rest.get("/apis", accept=accept)["kind"]


def foreign_csr(server: Server) -> Any:
    pem = certificate_request(ec.generate_private_key(ec.SECP256R1()), "system:node:other")
    spec = {"request": base64.b64encode(pem).decode(), "signerName": "kubernetes.io/kubelet-serving"}
    body = {"metadata": {"name": "a"}, "spec": spec | {"usages": ["server auth"]}}
    path = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
    return outcome(server.rest("POST", path, body, headers=NODE, dryRun="All"))


def certificate_uids(server: Server) -> Any:
    found = []
    for uids in (("7",), ("7", "8")):
        with closing(server.connect_as("jane", *uids)) as jane:
            reply = jane("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {})
            found.append(reply.json["status"]["userInfo"].get("uid") if reply.status == 201 else reply.status)
    return found


def compression(server: Server) -> Any:
    server.ensure(f"{CORE}/configmaps", "large", data={"a": "a" * 200_000})
    paths = (f"{CORE}/configmaps/large", f"{CORE}/configmaps", "/openapi/v2")
    replies = [server.rest("GET", path, headers={"Accept-Encoding": "gzip"}) for path in paths]
    return [bool(each.headers["Content-Encoding"] and gzip.decompress(each.body)) for each in replies]


def node_reads_service_account(server: Server) -> Any:
    server.ensure(f"{CORE}/serviceaccounts", "a")
    server.ensure(f"{CORE}/pods", "with-account", spec=POD | {"nodeName": "n"})
    return server.rest("GET", f"{CORE}/serviceaccounts/a", headers=NODE).status


def node_reads(server: Server) -> Any:
    paths = ("/api/v1/pods", "/api/v1/nodes", "/api/v1/secrets")
    return [server.rest("GET", path, headers=NODE).status for path in paths]


def selectors(server: Server) -> Any:
    asked = {"verb": "list", "resource": "pods", "fieldSelector": {"rawSelector": "a=b"}}
    review = {"spec": {"user": "jane", "resourceAttributes": asked}}
    echoed = server.rest.create("/apis/authorization.k8s.io/v1/subjectaccessreviews", review)["spec"]
    rule = {"apiGroups": ["a"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["a"]}
    check = "authorizer.group('').resource('pods').labelSelector('a').check('list').allowed()"
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": check}]}
    path = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
    reply = server.rest("POST", path, {"metadata": {"name": "a"}, "spec": spec}, dryRun="All")
    return "fieldSelector" in echoed["resourceAttributes"], reply.status


def kubelet_admin(server: Server) -> Any:
    return server.rest.until(f"{RBAC}/clusterroles/system:kubelet-api-admin", bool)["rules"][-1]["resources"]


def enums(server: Server) -> Any:
    schemas = server.rest.get("/openapi/v3/api/v1")["components"]["schemas"]
    return schemas["io.k8s.api.core.v1.PodSpec"]["properties"]["restartPolicy"].get("enum")


def log_streams(server: Server) -> Any:
    server.ensure(f"{CORE}/serviceaccounts", "a")
    server.ensure(f"{CORE}/pods", "pending", spec=POD)
    queries: list[Any] = [
        {"stream": "Stderr"},
        {"stream": "All", "tailLines": 1},
        {"stream": "Stdout", "tailLines": 1},
    ]
    found = [outcome(server.rest("GET", f"{CORE}/pods/pending/log", **query)) for query in queries]
    return [*found, server.rest("GET", f"{CORE}/pods/pending/log", stream="x").status]


def audiences(server: Server) -> Any:
    server.ensure(f"{CORE}/serviceaccounts", "a")
    server.grant(
        "system:node:n", "request-serviceaccounts-token-audience", "", "granted", resourceNames=["a"]
    )
    for name, audience in (("d", "driver"), ("ebs.csi.aws.com", "ebs")):
        server.ensure(
            "/apis/storage.k8s.io/v1/csidrivers", name, spec={"tokenRequests": [{"audience": audience}]}
        )
    modes, size = {"accessModes": ["ReadWriteOnce"]}, {"storage": "1"}
    claim = modes | {"resources": {"requests": size}}
    volume = modes | {"capacity": size, "csi": {"driver": "d", "volumeHandle": "a"}}
    server.ensure("/api/v1/persistentvolumes", "a", spec=volume)
    for name, bound in (("bound", "a"), ("ephemeral-v", "a"), ("unbound", "")):
        server.ensure(f"{CORE}/persistentvolumeclaims", name, spec=claim | {"volumeName": bound})
    projected = {"sources": [{"serviceAccountToken": {"audience": "own", "path": "t"}}]}
    found = []
    for name, source, asked in (
        ("claim", {"persistentVolumeClaim": {"claimName": "bound"}}, ["driver", "granted", "other", "a b"]),
        ("ephemeral", {"ephemeral": {"volumeClaimTemplate": {"spec": claim}}}, ["driver"]),
        ("inline", {"csi": {"driver": "d"}}, ["driver"]),
        ("migrated", {"awsElasticBlockStore": {"volumeID": "vol-1"}}, ["ebs"]),
        ("no-driver", {"csi": {"driver": "e"}}, ["own", "granted"]),
        ("no-claim", {"persistentVolumeClaim": {"claimName": "b"}}, ["driver"]),
        ("unbound", {"persistentVolumeClaim": {"claimName": "unbound"}}, ["driver"]),
    ):
        volumes = [{"name": "v", **source}, {"name": "t", "projected": projected}]
        pod = server.ensure(f"{CORE}/pods", name, spec=POD | {"nodeName": "n", "volumes": volumes})
        bound_to = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": pod["metadata"]["uid"]}
        for each in asked:
            body = {"spec": {"audiences": each.split(), "boundObjectRef": bound_to}}
            found.append(outcome(server.rest("POST", f"{CORE}/serviceaccounts/a/token", body, headers=NODE)))
    return found


def install_things(server: Server) -> str:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    spec = {
        "group": "a.b",
        "scope": "Cluster",
        "names": {"kind": "Thing", "plural": "things"},
        "versions": versions,
    }
    server.ensure("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "things.a.b", spec=spec)
    server.rest.until("/apis/a.b/v1/things", bool)
    return "/apis/a.b/v1"


def storage_hashes(server: Server) -> Any:
    paths = ("/apis/apps/v1", "/apis/apiextensions.k8s.io/v1", install_things(server))
    return ["storageVersionHash" in server.rest.until(path, bool)["resources"][0] for path in paths]


def cbor(server: Server) -> Any:
    import cbor2  # Intel Macs have no wheel of it, but must be able to collect this file

    from kube.apiserver.endpoints.cbor import CBOR, json_to_cbor

    def call(method: str, path: str, body: Any = None, content_type: str = CBOR, **query: Any) -> Any:
        data = body if isinstance(body, bytes | None) else cbor2.dumps(body)
        reply = server.rest(
            method, path, data, content_type=content_type, accept=f"application/json;q=0.9,{CBOR}", **query
        )
        if reply.headers["Content-Type"] == "application/json":
            return reply.status, None
        assert reply.headers["Content-Type"] == (f"{CBOR}-seq" if "watch" in query else CBOR)
        assert reply.body.startswith(b"\xd9\xd9\xf7")
        return reply.status, cbor2.loads(reply.body[3:])

    secrets, things = f"{CORE}/secrets", f"{install_things(server)}/things"
    data = {b"tagged": cbor2.CBORTag(22, b"\xff"), "plain": b"/w=="}
    if (made := call("POST", secrets, {"metadata": {"name": "a"}, "data": data}))[0] == 415:
        return made
    # A real server decodes as a Go client does, so this shows that clients can read our encoding.
    assert call("PUT", f"{secrets}/a", json_to_cbor(server.rest("GET", f"{secrets}/a").body))[0] == 200
    thing = {"apiVersion": "a.b/v1", "kind": "Thing", "metadata": {"name": "a"}, "spec": ["ä", 1, 0.5, True]}
    applied = call("PATCH", f"{things}/a", thing, "application/apply-patch+cbor", fieldManager="a")
    event = call("GET", things, watch=1, timeoutSeconds=1)[1]
    malformed = ("a2616101616102", "a16161f97e00", "a16161c24101", "a001", "a1")
    return (
        server.rest.get(f"{secrets}/a")["data"],
        applied[1][b"spec"],
        (event[b"type"], event[b"object"][b"kind"]),
        [each[b"metadata"][b"name"] for each in call("GET", secrets)[1][b"items"]],
        call("GET", f"{secrets}/b")[1][b"reason"],
        call("GET", "/apis/apps/v1")[1][b"kind"],
        {call("POST", secrets, bytes.fromhex(each))[0] for each in malformed},
        call("DELETE", f"{secrets}/a", {"kind": "DeleteOptions", "apiVersion": "v1", "dryRun": ["All"]})[0],
        server.rest.exists(f"{secrets}/a"),
    )


NOT_GRANTED = (
    "not found in pod spec volume, system:node:n is not authorized to request tokens for this audience"
)
NO_STREAM = "stream: Forbidden: may not be specified"
Probe = Callable[[Server], Any]
IN_1_33: dict[str, tuple[Probe, Any, Any]] = {
    "AggregatedDiscoveryRemoveBetaType": (beta_discovery, "APIGroupDiscoveryList", "APIGroupList"),
    "AllowInsecureKubeletCertificateSigningRequests": (foreign_csr, "can only create a node CSR with CN=system:node:n", 201),
    "AllowParsingUserUIDFromCertAuth": (certificate_uids, [None, None], ["7", 401]),
    "APIResponseCompression": (compression, [False, False, True], [True, True, True]),
    "AuthorizeNodeWithSelectors": (node_reads, [200, 200, 403], [403, 403, 403]),
    "AuthorizeWithSelectors": (selectors, (False, 422), (True, 201)),
    "CBORServingAndStorage": (cbor, (415, None), (
        {"tagged": "/w==", "plain": "/w=="}, ["ä".encode(), 1, 0.5, True], (b"ADDED", b"Thing"), [b"a"],
        b"NotFound", b"APIResourceList", {400}, 200, True,
    )),
    "KubeletFineGrainedAuthz": (
        kubelet_admin, ["nodes/log", "nodes/metrics", "nodes/proxy", "nodes/stats"], ["nodes/configz", "nodes/healthz", "nodes/pods"],
    ),
    "KubeletServiceAccountTokenForCredentialProviders": (node_reads_service_account, 403, 200),
    "OpenAPIEnums": (enums, None, ["Always", "Never", "OnFailure"]),
    "PodLogsQuerySplitStreams": (log_streams, [NO_STREAM] * 3 + [422], [
        204, 204, "[]: Forbidden: `tailLines` and specific `stream` are mutually exclusive for now", 422,
    ]),
    "ServiceAccountNodeAudienceRestriction": (audiences, [201] * 11, [
        201, 201, f'audience "other" {NOT_GRANTED}', "node may only request 0 or 1 audiences", 201, 201, 201, 201,
        'error validating audience "granted": csidriver.storage.k8s.io "e" not found',
        'error validating audience "driver": persistentvolumeclaim "b" not found',
        'error validating audience "driver": persistentvolume "" not found',
    ]),
    "StorageVersionHash": (storage_hashes, [False, False, True], [True, True, True]),
}  # fmt: skip
"""Each gate's probe, and its results with the gate off and on. No gate is locked in 1.33."""


def impersonation(server: Server) -> Any:
    server.grant("joe", "impersonate", "", "users")
    server.grant("jane", "impersonate:user-info", "authentication.k8s.io", "users")
    server.grant("jane", "impersonate-on:user-info:list", "", "pods")
    server.grant("ann", "list", "", "pods")
    more = {"Impersonate-Uid": "7", "Impersonate-Group": "g", "Impersonate-Extra-k": "v"}
    with closing(server.connect_as("jane")) as jane, closing(server.connect_as("joe")) as joe:
        ann = {"Impersonate-User": "ann"}
        found = [each("GET", f"{CORE}/pods", headers=ann).status for each in (jane, joe)]
        found.append(joe("GET", f"{CORE}/pods", headers=ann | more).json["details"]["kind"])
        reply = joe("GET", f"{CORE}/pods", headers=more)  # 1.34 sends this message as text, with status 500
        text = reply.json["message"] if reply.status == 400 else reply.body.decode().strip()
        return [*found, text[text.index("requested") :]]


def exec_with_get(server: Server) -> Any:
    server.grant("jane", "get", "", "pods/exec", "pods/attach", "pods/portforward")
    paths = [f"{CORE}/pods/missing/{name}" for name in ("exec", "attach", "portforward")]
    jane = {"Impersonate-User": "jane"}
    return [{server.rest(method, path, headers=jane).status for path in paths} for method in ("GET", "POST")]


def webhook(resource: str) -> Any:
    rule = {
        "apiGroups": ["authentication.k8s.io"],
        "apiVersions": ["*"],
        "operations": ["*"],
        "resources": [resource],
    }
    config = {"service": {"namespace": "default", "name": "missing"}}
    return {
        "name": "a.b.c",
        "clientConfig": config,
        "rules": [rule],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }


def review_webhook(server: Server) -> Any:
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    body = {"metadata": {"name": "a"}, "webhooks": [webhook("tokenreviews")]}
    is_warned = "Warning" in server.rest("POST", path, body).headers
    return is_warned, server.rest(
        "POST", "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": "a"}}
    ).status


def static_name(server: Server) -> Any:
    path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
    reply = server.rest("POST", path, {"metadata": {"name": "a.static.k8s.io"}})
    return reply.status, "Warning" in reply.headers


LATER: dict[str, tuple[Probe, Any, Any]] = {
    "AuthorizePodWebsocketUpgradeCreatePermission": (exec_with_get, [{404}, {403}], [{403}, {403}]),
    "ConstrainedImpersonation": (impersonation, [
        403, 200, "groups",
        "requested [{Group  g    } {UserExtra  v  authentication.k8s.io/v1  k} {UID  7  authentication.k8s.io/v1  }] without impersonating a user",
    ], [
        200, 200, "uids",
        'requested &user.DefaultInfo{Name:"", UID:"7", Groups:[]string{"g"}, Extra:map[string][]string{"k":[]string{"v"}}} without impersonating a user name',
    ]),
    "ExcludeAdmissionWebhookVirtualResources": (review_webhook, (False, 500), (True, 201)),
    "ManifestBasedAdmissionControlConfig": (static_name, (201, True), (422, False)),
}  # fmt: skip
"""Gates that 1.34 does not have. It behaves as if they were off, but has no warning about static names."""


@contextmanager
def our_server(folder: Path, version: str, gates: dict[str, bool], nodes: int = 0) -> Iterator[Server]:
    ca = CertificateAuthority.create(SeededRandom.system(), "users")
    with (
        cluster_in_thread(
            folder / "ours",
            kubernetes_version=version,
            feature_gates=gates,
            nodes=nodes,
            controllers=("*",) if nodes else (),
            scheduler=False,
            authentication=AuthenticationOptions(client_ca=ca.certificate),
        ),
        closing(Rest(folder / "ours")) as rest,
    ):
        yield Server(rest, ca)


@pytest.mark.long
@pytest.mark.parametrize("is_on", [False, True])
@pytest.mark.parametrize("gate", IN_1_33 | LATER)
def test_a_feature_gate_decides_the_response(tmp_path: Path, gate: str, is_on: bool) -> None:
    probe, *expected = (IN_1_33 | LATER)[gate]
    needed = {"AuthorizeNodeWithSelectors": False} if gate == "AuthorizeWithSelectors" else {}
    with our_server(tmp_path, "1.33" if gate in IN_1_33 else "1.37", {gate: is_on} | needed) as server:
        assert probe(server) == expected[is_on]


@pytest.mark.long
@pytest.mark.parametrize("is_default", [False, True])
def test_a_real_server_has_the_expected_results(tmp_path: Path, is_default: bool) -> None:
    gates = {gate: (gate in resolve_features("1.33")) == is_default for gate in IN_1_33}
    cases = {gate: (probe, expected[gates[gate]]) for gate, (probe, *expected) in IN_1_33.items()}
    cases |= {gate: LATER[gate][:2] for gate in list(LATER)[:3] if is_default}
    flag = f"--feature-gates={','.join(f'{gate}={is_on}' for gate, is_on in gates.items())}"
    flags = (flag, "--emulated-version=1.33", "--enable-admission-plugins=NodeRestriction")
    with real_apiserver(tmp_path, *flags) as real, closing(Rest(real.kubeconfig)) as rest:
        different, deadline = {}, time.monotonic() + SECONDS
        for gate, (probe, expected) in cases.items():
            # Its admission and authorization read from informers, which lag.
            while (found := probe(Server(rest, real.ca))) != expected and time.monotonic() < deadline:
                time.sleep(0.1)
            if found != expected:
                different[gate] = found
    assert not different


@pytest.mark.parametrize(
    ("version", "gates", "statuses"),
    [
        ("1.35", {}, [101, 101, 101]),
        ("1.35", {"TranslateStreamCloseWebsocketRequests": False}, [403, 101, 101]),
        ("1.35", {"PortForwardWebsockets": False}, [101, 101, 403]),
        (
            "1.36",
            {"TranslateStreamCloseWebsocketRequests": False, "PortForwardWebsockets": False},
            [101, 101, 101],
        ),
    ],
)
def test_websocket_subprotocols(
    tmp_path: Path, version: str, gates: dict[str, bool], statuses: list[int]
) -> None:
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
    upgrade["Sec-WebSocket-Key"] = "A" * 22 + "=="
    with our_server(tmp_path, version, gates, nodes=1) as server:
        node = server.rest.until("/api/v1/nodes", lambda found: found["items"])["items"][0]["metadata"][
            "name"
        ]
        server.ensure(f"{CORE}/serviceaccounts", "a")
        server.ensure(
            f"{CORE}/pods", "a", spec=POD | {"nodeName": node, "automountServiceAccountToken": False}
        )
        server.rest.until(f"{CORE}/pods/a", lambda pod: pod["status"]["phase"] == "Running")
        found = []
        for path, offer in (
            ("exec?command=true&stdout=1", "v5.channel.k8s.io"),
            ("exec?command=true&stdout=1", "v5.channel.k8s.io, v4.channel.k8s.io"),
            ("portforward", "SPDY/3.1+portforward.k8s.io"),
        ):
            with closing(Rest(server.rest.kubeconfig)) as rest:
                found.append(
                    rest("GET", f"{CORE}/pods/a/{path}", headers=upgrade | {"Sec-WebSocket-Protocol": offer})
                )
        assert [each.status for each in found] == statuses
        assert found[1].headers["Sec-WebSocket-Protocol"][:2] == ("v5" if statuses[0] == 101 else "v4")


def shard(start: int, end: int, field: str = "namespace") -> str:
    return f"shardRange(object.metadata.{field}, '{start:#018x}', '{end:#018x}')"


@pytest.mark.parametrize("is_on", [False, True])
def test_a_shard_selector_filters_lists_and_watches(tmp_path: Path, is_on: bool) -> None:
    a, b = 0xAF63DC4C8601EC8C, 0xAF63DF4C8601F1A5  # FNV's test vectors for "a" and "b"
    with our_server(tmp_path, "1.36", {"ShardedListAndWatch": is_on}) as server:

        def select(selector: str, **query: Any) -> str:
            found = server.rest.get("/api/v1/secrets", shardSelector=selector, **query)
            assert found["metadata"].get("shardInfo") == ({"selector": selector} if is_on else None)
            return "".join(each["metadata"]["namespace"] for each in found["items"])

        for name in "abc":
            server.ensure("/api/v1/namespaces", name)
            server.ensure(f"/api/v1/namespaces/{name}/secrets", "s")
        assert select(shard(a, a + 1)) == ("a" if is_on else "abc")
        assert select(shard(0, a)) == ("" if is_on else "abc")
        both = f"{shard(a, a + 1)} || {shard(b, b + 1)}"
        assert select(both, fieldSelector="metadata.namespace!=a") == ("b" if is_on else "bc")
        assert sorted(select(shard(0, 2**63, "uid")) + select(shard(2**63, 2**64, "uid"))) == sorted(
            "abc" * (2 - is_on)
        )
        with closing(server.rest.watch("/api/v1/secrets", shardSelector=shard(b, b + 1))) as events:
            assert next(events)[1]["metadata"]["namespace"] == ("b" if is_on else "a")
        mixed = f"{shard(0, 1)} || {shard(0, 1, 'uid')}"
        for invalid in (
            "(",
            "true",
            "shardRange()",
            shard(1, 1),
            shard(0, 1, "name"),
            shard(0, 2**64 + 1),
            mixed,
        ):
            reply = server.rest("GET", "/api/v1/secrets", shardSelector=invalid)
            assert (reply.status, b"invalid shard selector" in reply.body) == (500 if is_on else 200, is_on)


@pytest.mark.parametrize("kind", ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"])
@pytest.mark.parametrize("is_on", [False, True])
def test_tokens_for_webhooks(tmp_path: Path, kind: str, is_on: bool) -> None:
    url, group, api = (
        "https://missing.default.svc:443/",
        "authentication.k8s.io",
        "admissionregistration.k8s.io/v1",
    )
    with our_server(tmp_path, "1.37", {"APIServerWebhookAuthenticationToken": is_on}) as server:

        def request(*groups: str, **spec: Any) -> Reply:
            bound = {"apiVersion": api, "kind": kind, "name": "a"}
            given = {
                "audiences": [url],
                "boundObjectRef": bound,
                "attestations": {"admissionReviewAPIGroups": groups},
            }
            return server.rest("POST", f"{CORE}/serviceaccounts/a/token", {"spec": given | spec})

        def review(token: str) -> Any:
            body = {"spec": {"token": token, "audiences": [url]}}
            return server.rest.create(f"/apis/{group}/v1/tokenreviews", body)["status"]["user"]

        server.ensure(f"{CORE}/serviceaccounts", "a")
        server.ensure(f"/apis/{api}/{kind.lower()}s", "a", webhooks=[webhook("things")])
        for why, reply in {
            "may only be specified with a webhook bound": request(group, boundObjectRef=None),
            "must specify a single value": request(group, "apps"),
            "may not be an empty string": request(""),
            "must specify a valid API Group": request("-"),
            "require exactly one": request(attestations=None),
            "Unsupported value": request(attestations={"a": ["b"]}),
            "must be length 1": request(group, audiences=[url, "b"]),
        }.items():
            assert (reply.status, why in reply.json["message"]) == (422, True), why
        assert ("cannot attest" if is_on else "is disabled") in request(group).json["message"]
        if not is_on:
            return
        server.grant("system:serviceaccount:default:a", "attest", group, "admissionReviewAPIGroups")
        assert outcome(request("apps")) == outcome(request(group, audiences=["b"])) == "token request denied"
        assert (request("*", audiences=["b"]).status, request("*", audiences=[]).status) == (201, 400)
        issued = request(group).json
        assert issued["spec"]["expirationSeconds"] == 600
        extra = review(issued["status"]["token"])["extra"]
        assert extra[f"authentication.kubernetes.io/{kind.lower()}-name"] == ["a"]
        assert extra["attestation.authentication.kubernetes.io/admissionReviewAPIGroups"] == [group]
        server.rest.delete(f"/apis/{api}/{kind.lower()}s/a")
        assert not review(issued["status"]["token"])
        assert outcome(request(group)) == "token request denied"
