"""Requests and stored values that are rare but valid, and what a whole API server makes of them."""

import asyncio
import base64
import json
import ssl
from contextlib import asynccontextmanager
from urllib.parse import urlsplit

import aiohttp
import pytest

from kube import Cluster
from kube.api.types.authentication_v1 import UserInfo
from tests.apiserver.webhook.servers import answer, serve

CORE = "/api/v1/namespaces/default"
MAPS, PODS, SERVICES = f"{CORE}/configmaps", f"{CORE}/pods", f"{CORE}/services"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
THINGS = "/apis/a.example/v1/things"
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
BINDINGS = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
API_SERVICE = "/apis/apiregistration.k8s.io/v1/apiservices/v1.a.example"
AUTOMANAGED = "kube-aggregator.kubernetes.io/automanaged"
NAMED = {"metadata": {"name": "a"}}
POD = NAMED | {"spec": {"containers": [{"name": "a", "image": "a"}]}}
THING = NAMED | {"apiVersion": "a.example/v1", "kind": "Thing"}
CRD_SPEC = {"group": "a.example", "scope": "Cluster", "names": {"plural": "things", "kind": "Thing"}}
VERSION = {"name": "v1", "served": True, "storage": True}


class Server:
    def __init__(self, cluster, http):
        self.cluster, self._http = cluster, http
        self.warnings = []

    async def __call__(
        self, method, path, body=None, *, status=None, content_type=None, token="root", accept="*/*"
    ):
        """Returns the response's JSON. Without ``status``, the request must succeed."""
        default = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {
            "Authorization": f"Bearer {token}",
            "Accept": accept,
            "Content-Type": content_type or default,
        }
        data = body if isinstance(body, str | None) else json.dumps(body)
        async with self._http.request(method, path, data=data, headers=headers) as response:
            text = await response.text()
            assert response.status == status if status else response.ok, text
            self.warnings = response.headers.getall("Warning", [])
            return json.loads(text)

    async def wait_for_condition(self, path, name):
        async with asyncio.timeout(60):
            while True:
                status = (await self("GET", path)).get("status", {})
                if (name, "True") in [
                    (each["type"], each["status"]) for each in status.get("conditions") or ()
                ]:
                    return


@asynccontextmanager
async def serving(controllers=(), **settings):
    async with (
        Cluster(
            nodes=0,
            controllers=controllers,
            scheduler=False,
            listen=("127.0.0.1", 0),
            tokens={"root": UserInfo(username="root", groups=("system:masters",))},
            disable_admission_plugins=("ServiceAccount",),
            **settings,
        ) as cluster,
        aiohttp.ClientSession(cluster.url, connector=aiohttp.TCPConnector(ssl=False)) as http,
    ):
        yield Server(cluster, http)


@pytest.fixture
async def server():
    async with serving() as found:
        yield found


async def test_the_removed_export_parameter_is_rejected(server):
    await server("GET", f"{CORE}?export=false")
    assert "no longer supported" in (await server("GET", f"{CORE}?export=true", status=400))["message"]


async def test_the_core_group_may_be_written_with_a_slash(server):
    assert (await server("POST", MAPS, NAMED | {"apiVersion": "/v1"}))["apiVersion"] == "v1"
    assert (await server("PATCH", f"{MAPS}/a", {"apiVersion": "/v1"}))["apiVersion"] == "v1"


async def test_an_unknown_method_is_authorized_and_then_gets_405(server):
    port = urlsplit(server.cluster.url).port
    reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=ssl._create_unverified_context())
    try:
        for method, token, status in (("BREW", "", 403), ("BREW", "root", 405), ("GET", "root", 200)):
            credential = token and f"Authorization: Bearer {token}\r\n"
            writer.write(f"{method} {MAPS} HTTP/1.1\r\n{credential}\r\n".encode())
            head = (await reader.readuntil(b"\r\n\r\n")).decode()
            assert head.startswith(f"HTTP/1.1 {status}")
            await reader.readexactly(int(head.partition("Content-Length: ")[2].split()[0]))
    finally:
        writer.close()
        await writer.wait_closed()
    assert b"BREW" not in server.cluster.metrics.render()


async def test_unknown_fields_of_yaml_are_reported_in_sorted_order(server):
    await server("POST", MAPS, "metadata: {name: a}\nz: 1\nb: 1\n", content_type="application/yaml")
    assert [each.split('\\"')[1] for each in server.warnings] == ["b", "z"]


async def test_problems_of_a_json_patch_are_reported_in_the_order_of_its_operations(server):
    await server("POST", MAPS, NAMED)
    patch = (
        '[{"op":"add","path":"/data","value":{},"x":1},{"op":"add","path":"/data","path":"/data","value":{}}]'
    )
    await server("PATCH", f"{MAPS}/a", patch, content_type="application/json-patch+json")
    assert [each.split('\\"')[1] for each in server.warnings] == ["[0].x", "[1].path"]


async def test_unknown_fields_of_embedded_metadata_are_reported_last(server):
    embedded = {
        "type": "object",
        "x-kubernetes-embedded-resource": True,
        "x-kubernetes-preserve-unknown-fields": True,
    }
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"a": embedded}}}
    spec = CRD_SPEC | {"versions": [VERSION | {"schema": schema}]}
    await server("POST", CRDS, {"metadata": {"name": "things.a.example"}, "spec": spec})
    await server.wait_for_condition(f"{CRDS}/things.a.example", "Established")
    await server(
        "POST", THINGS, THING | {"a": {"apiVersion": "v1", "kind": "A", "metadata": {"x": 1}}, "z": 1}
    )
    assert [each.split('\\"')[1] for each in server.warnings] == ["z", "a.metadata.x"]


@pytest.mark.parametrize(
    "schema", [None, {"properties": {"spec": {"properties": {"a": {"type": "integer"}}}}}]
)
async def test_a_crd_from_the_time_of_v1beta1_keeps_unknown_fields(server, schema):
    spec = CRD_SPEC | {"version": "v1"} | ({"validation": {"openAPIV3Schema": schema}} if schema else {})
    crd = {
        "apiVersion": "apiextensions.k8s.io/v1beta1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "things.a.example"},
        "spec": spec,
    }
    key = b"/registry/apiextensions.k8s.io/customresourcedefinitions/things.a.example"
    await server.cluster.store.unguarded.put(key, json.dumps(crd).encode())
    for condition in ("Established", "NonStructuralSchema"):
        await server.wait_for_condition(f"{CRDS}/things.a.example", condition)
    made = await server("POST", THINGS, THING | {"spec": {"a": 1, "b": 2}, "other": 3})
    assert (made["spec"], made["other"]) == ({"a": 1, "b": 2}, 3)


async def test_a_webhook_configuration_stored_as_v1beta1_can_be_read(server):
    stored = NAMED | {
        "apiVersion": "admissionregistration.k8s.io/v1beta1",
        "kind": "ValidatingWebhookConfiguration",
    }
    await server.cluster.store.unguarded.put(
        b"/registry/validatingwebhookconfigurations/a", json.dumps(stored).encode()
    )
    assert (await server("GET", f"{WEBHOOKS}/a"))["apiVersion"] == "admissionregistration.k8s.io/v1"


@asynccontextmanager
async def warning_webhook(server, operation, resource):
    async def review(request):
        asked = json.loads(request.body)
        response = {"uid": asked.pop("request")["uid"], "allowed": True, "warnings": ["take care"]}
        return answer(
            json.dumps(asked | {"response": response}).encode(), "200 OK", "Content-Type: application/json"
        )

    async with serve(review) as peer:
        webhook = {
            "name": "a.b.c",
            "clientConfig": {"url": peer.url, "caBundle": base64.b64encode(peer.ca).decode()},
            "rules": [
                {"operations": [operation], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]}
            ],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "timeoutSeconds": 30,
        }
        await server("POST", WEBHOOKS, NAMED | {"webhooks": [webhook]})
        yield peer


@pytest.mark.parametrize("subresource", ["exec", "attach", "portforward", "proxy"])
async def test_warnings_of_admission_reach_a_client_that_connects_to_a_pod(server, subresource):
    await server("POST", PODS, POD)
    async with warning_webhook(server, "CONNECT", f"pods/{subresource}"):
        await server("POST", f"{PODS}/a/{subresource}?command=a&stdout=true", status=400)  # it has no node
    assert server.warnings == ['299 - "take care"']


async def test_a_webhook_is_told_no_more_time_than_the_request_has_left(server):
    async with warning_webhook(server, "CREATE", "configmaps") as peer:
        for timeout in ("20s", "50s"):
            await server("POST", f"{MAPS}?dryRun=All&timeout={timeout}", NAMED)
    short, long = (int(each.target.partition("timeout=")[2].removesuffix("s")) for each in peer.received)
    assert short <= 20 < long <= 30


async def test_a_service_that_becomes_an_external_name_loses_the_cluster_ip_that_the_client_repeats(server):
    await server("POST", SERVICES, NAMED | {"spec": {"clusterIP": "None"}})
    spec = {"type": "ExternalName", "externalName": "a", "clusterIP": "None"}
    assert "clusterIP" not in (await server("PUT", f"{SERVICES}/a", NAMED | {"spec": spec}))["spec"]


async def test_an_external_name_has_no_internal_traffic_policy(server):
    spec = {"type": "ExternalName", "externalName": "a", "internalTrafficPolicy": "Cluster"}
    assert "internalTrafficPolicy" not in (await server("POST", SERVICES, NAMED | {"spec": spec}))["spec"]


async def test_a_cluster_ip_with_leading_zeros_needs_the_gate_off_and_then_stays_valid():
    service = NAMED | {"spec": {"clusterIP": "10.96.0.011", "ports": [{"port": 80}]}}
    async with serving(feature_gates={"StrictIPCIDRValidation": False}) as server:
        await server("POST", SERVICES, service)
        snapshot = await server.cluster.snapshot()
    async with serving(snapshot=snapshot, feature_gates={"StrictIPCIDRValidation": True}) as server:
        await server("PATCH", f"{SERVICES}/a", {"metadata": {"labels": {"a": "b"}}})
        refused = await server("POST", SERVICES, service | {"metadata": {"name": "b"}}, status=422)
        assert "leading 0s" in refused["message"]


@pytest.mark.parametrize(("version", "is_kept"), [("1.36", False), ("1.37", True)])
async def test_omitted_claim_statuses_of_a_pod_are_kept_since_1_37(version, is_kept):
    claims = {"resourceClaims": [{"name": "a", "resourceClaimTemplateName": "a"}]}
    async with serving(kubernetes_version=version) as server:
        await server("POST", PODS, POD | {"spec": POD["spec"] | claims})
        for statuses in ([{"name": "a", "resourceClaimName": "b"}], None):
            pod = await server("PATCH", f"{PODS}/a/status", {"status": {"resourceClaimStatuses": statuses}})
    assert ("resourceClaimStatuses" in pod["status"]) == is_kept


async def test_a_missing_public_info_binding_inherits_the_subjects_of_discovery():
    async with serving() as server:
        await server("DELETE", f"{BINDINGS}/system:public-info-viewer")
        frozen = {"annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"}}
        discovery = await server("PATCH", f"{BINDINGS}/system:discovery", {"metadata": frozen})
        snapshot = await server.cluster.snapshot()
    async with serving(snapshot=snapshot) as server:
        restored = await server("GET", f"{BINDINGS}/system:public-info-viewer")
    assert restored["subjects"] == discovery["subjects"]


async def test_a_deletion_timestamp_is_ignored_in_the_status_of_a_pod(server):
    await server("POST", PODS, POD)
    pod = await server(
        "PATCH", f"{PODS}/a/status", {"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}
    )
    assert "deletionTimestamp" not in pod["metadata"]


async def test_a_generated_legacy_token_works_with_a_warning_unless_it_has_an_invalid_since_date():
    async with serving(controllers=("serviceaccount-token",)) as server:
        await server("POST", f"{CORE}/serviceaccounts", NAMED | {"secrets": [{"name": "a"}]})
        meta = {"name": "a", "annotations": {"kubernetes.io/service-account.name": "a"}}
        await server(
            "POST", f"{CORE}/secrets", {"metadata": meta, "type": "kubernetes.io/service-account-token"}
        )
        async with asyncio.timeout(60):
            while "data" not in (secret := await server("GET", f"{CORE}/secrets/a")):
                pass
        token = base64.b64decode(secret["data"]["token"]).decode()
        for date, status in (("2020-01-01", 401), ("", 200)):
            labels = {"kubernetes.io/legacy-token-invalid-since": date}
            await server("PATCH", f"{CORE}/secrets/a", {"metadata": {"labels": labels}})
            await server("GET", "/api", status=status, token=token)
        assert "Use tokens from the TokenRequest API" in server.warnings[0]


async def test_an_invalid_continue_token_is_reported_before_an_invalid_resource_version(server):
    refused = await server("GET", f"{MAPS}?continue=x&resourceVersion=x", status=400)
    assert "continue key is not valid" in refused["message"]


async def test_a_duplicate_key_in_a_strict_apply_has_the_message_of_the_version():
    async with serving(kubernetes_version="1.36") as server:
        body = "apiVersion: v1\nkind: ConfigMap\nkind: ConfigMap\n"
        path = f"{MAPS}/a?fieldManager=a&fieldValidation=Strict"
        refused = await server("PATCH", path, body, status=400, content_type="application/apply-patch+yaml")
    assert refused["message"].startswith("error strict decoding YAML: ")


async def create_crd(server, group):
    schema = {"openAPIV3Schema": {"type": "object"}}
    metadata = {"name": f"things.{group}", "annotations": {"api-approved.kubernetes.io": "unapproved"}}
    spec = CRD_SPEC | {"group": group, "versions": [VERSION | {"schema": schema}]}
    await server("POST", CRDS, {"metadata": metadata, "spec": spec})
    await server.wait_for_condition(f"{CRDS}/things.{group}", "Established")


async def test_discovery_lists_no_crd_in_a_built_in_group_version(server):
    await create_crd(server, "policy.k8s.io")
    await create_crd(server, "node.k8s.io")
    for group, expected in (("policy.k8s.io", "things"), ("node.k8s.io", "runtimeclasses")):
        assert [each["name"] for each in (await server("GET", f"/apis/{group}/v1"))["resources"]] == [
            expected
        ]


async def redirect_api_service(server, labels, priority=1):
    """Points the APIService of a.example/v1 to a Service that does not exist."""
    service = {"name": "a", "namespace": "default"}
    spec = {
        "group": "a.example",
        "version": "v1",
        "groupPriorityMinimum": priority,
        "versionPriority": 1,
        "service": service,
    }
    body = {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "spec": spec}
    body["metadata"] = {"name": "v1.a.example", "labels": labels}
    path = f"{API_SERVICE}?fieldManager=a&force=true"
    return await server("PATCH", path, body, content_type="application/apply-patch+yaml")


async def test_an_unreachable_extension_server_is_stale_despite_a_crd_and_never_the_first_group(server):
    await create_crd(server, "a.example")
    await redirect_api_service(server, {AUTOMANAGED: "false"}, priority=20000)
    accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
    async with asyncio.timeout(60):
        while '"Stale"' not in json.dumps(found := await server("GET", "/apis", accept=accept)):
            pass
    assert [each["metadata"]["name"] for each in found["items"][:2]] == [
        "apiregistration.k8s.io",
        "a.example",
    ]


async def test_the_automanaged_api_service_of_a_crd_becomes_local_again(server):
    await create_crd(server, "a.example")
    changed = await redirect_api_service(server, {AUTOMANAGED: "true"})
    async with asyncio.timeout(60):
        while (found := await server("GET", API_SERVICE))["spec"].get("service"):
            pass
    assert found["metadata"]["uid"] == changed["metadata"]["uid"]


@pytest.mark.parametrize(
    ("key", "path", "kind", "spec"),
    [
        ("services/specs", SERVICES, "Service", {"clusterIP": "10.96.0.9", "ports": [{"port": 80}]}),
        ("persistentvolumeclaims", f"{CORE}/persistentvolumeclaims", "PersistentVolumeClaim", {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1G"}},
            "dataSource": {"kind": "PersistentVolumeClaim", "name": "b"},
        }),
    ],
)  # fmt: skip
async def test_an_object_from_before_cluster_ips_or_data_source_ref_can_be_updated(
    server, key, path, kind, spec
):
    stored = {
        "apiVersion": "v1",
        "kind": kind,
        "metadata": {"name": "a", "namespace": "default"},
        "spec": spec,
    }
    await server.cluster.store.unguarded.put(
        f"/registry/{key}/default/a".encode(), json.dumps(stored).encode()
    )
    assert {"clusterIPs", "dataSourceRef"} & (await server("PUT", f"{path}/a", stored))["spec"].keys()
