"""Compares the newest version with an older kube-apiserver whose alpha and beta APIs are turned on."""

import time
from contextlib import closing

import pytest
import yaml
from cryptography.hazmat.primitives.serialization import Encoding

from kube.api.releases.features import LATEST
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.testing.thread import cluster_in_thread
from tests.compatibility import certificates
from tests.compatibility.certificates import SIGNER, build_certificate, build_condition, build_issued_status
from tests.compatibility.inventory import discover_resources, read_gate_defaults, read_version
from tests.compatibility.rest import MERGE_PATCH, SECONDS, Rest
from tests.compatibility.test_versions_beside_kubernetes import _RULES, BODIES, _outcome
from tests.real_apiserver import real_apiserver
from tests.repetitions import sample

pytestmark = pytest.mark.long

ROOT = build_certificate()
_CSR = certificates.to_base64(certificates.build_csr(encoding=Encoding.PEM))
_MUTATION = 'reinvocationPolicy: Never, mutations: [{patchType: JSONPatch, jsonPatch: {expression: \'[JSONPatch{op: "test", path: ""}]\'}}]'
VALID = {kind: texts[0] for kind, texts in BODIES.items()} | {
    "APIService": "metadata: {name: v1.example.com}\nspec: {group: example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1}",
    "CertificateSigningRequest": f"spec: {{request: {_CSR}, signerName: {SIGNER}, usages: [any]}}",
    "ClusterTrustBundle": yaml.safe_dump({"spec": {"trustBundle": ROOT}}),
    "ControllerRevision": "data: {}",
    "CSIStorageCapacity": "storageClassName: a",
    "CustomResourceDefinition": "metadata: {name: as.example.com}\nspec: {group: example.com, scope: Cluster, names: {kind: A, plural: as}, versions: [{name: v1, storage: true, schema: {openAPIV3Schema: {type: object}}}]}",
    "DeviceTaintRule": "spec: {taint: {key: a, effect: NoSchedule, timeAdded: '2020-01-01T00:00:00Z'}}",
    "Endpoints": "subsets: [{addresses: [{ip: 10.0.0.1}], ports: [{port: 80}]}]",
    "Event": "{eventTime: '2020-01-01T00:00:00.000000Z', type: Normal, action: a, reason: a, reportingInstance: a, reportingComponent: a, reportingController: a}",
    "FlowSchema": "spec: {priorityLevelConfiguration: {name: a}}",
    "IngressClass": "spec: {controller: example.com/a}",
    "IPAddress": "metadata: {name: 192.0.2.1}\nspec: {parentRef: {resource: a, name: a}}",
    "MutatingAdmissionPolicy": f"spec: {{{_RULES}, {_MUTATION}}}",
    "MutatingAdmissionPolicyBinding": "spec: {policyName: a}",
    "NetworkPolicy": "{}",
    "PersistentVolume": "spec: {capacity: {storage: 1}, accessModes: [ReadWriteOnce], csi: {driver: a, volumeHandle: a}}",
    "PriorityLevelConfiguration": "spec: {type: Limited, limited: {limitResponse: {type: Reject}}}",
    "ResourceSlice": "spec: {driver: a, nodeName: a, pool: {name: a, resourceSliceCount: 1}}",
    "ServiceCIDR": "spec: {cidrs: [192.0.2.0/24]}",
    "StorageVersionMigration": "spec: {resource: {resource: a, version: v1}}",
    "ValidatingAdmissionPolicyBinding": "spec: {policyName: a, validationActions: [Deny]}",
    "VolumeAttachment": "spec: {attacher: a, nodeName: a, source: {persistentVolumeName: a}}",
    "VolumeAttributesClass": "{driverName: a, parameters: {a: a}}",
}  # fmt: skip
"""An object that both servers accept, for each kind that needs more than a name."""
NEWEST_KINDS = [
    "ClusterTrustBundle",
    "DeviceTaintRule",
    "MutatingAdmissionPolicy",
    "MutatingAdmissionPolicyBinding",
    "PodCertificateRequest",
    "StorageVersionMigration",
]
KNOWN_DIFFERENCES = {
    # These follow 1.36, where the rule has changed.
    "Pod.status.resourceClaimStatuses.resourceClaimName",
    "PodCertificateRequest.spec.podUID",
    "ResourceSlice.spec.devices.consumesCounters.counterSet",
    "RuntimeClass.scheduling.tolerations",
    "StorageVersionMigration.spec.resource",
    "StorageVersionMigration.spec.resource.group",
    "StorageVersionMigration.spec.resource.resource",
    # The servers' administrators have different certificates.
    "CertificateSigningRequest.spec.extra",
    "CertificateSigningRequest.spec.username",
    # Both servers refuse these, but one names more errors.
    "CustomResourceDefinition.spec.conversion.webhook.clientConfig.caBundle",
    "ResourceClaim.status.allocation.devices.results.adminAccess",
    # Both accept these. Only upstream drops the empty webhook, and keeps the signal without its gate.
    "CustomResourceDefinition.spec.conversion.webhook",
    "Pod.status.containerStatuses.stopSignal",
}
SAMPLES = {"string": ["a", "- -"], "integer": [-1, 1], "number": [-1], "boolean": [True]}
SPECIAL_SAMPLES = {
    "FieldsV1": [],
    "IntOrString": [-1, "a"],
    "MicroTime": ["2020-01-01T00:00:00.000000Z"],
    "ObjectMeta": [{"labels": {"-": "a"}}],
    "Quantity": ["-1", "1"],
    "Time": ["2020-01-01T00:00:00Z"],
}


class Server:
    def __init__(self, rest):
        self.rest = rest
        self.version = read_version(rest)
        self.types = rest.get("/openapi/v2")["definitions"]
        by_kind = {
            (each["group"], each["version"], each["kind"]): schema
            for schema in self.types.values()
            for each in schema.get("x-kubernetes-group-version-kind", ())
        }
        self.paths, self.schemas = {}, {}
        for root, resources in discover_resources(rest).items():  # the preferred version is first
            group, _, version = root.split("/", 2)[2].rpartition("/")
            for each in resources:
                kind = each["kind"]
                if {"create", "list"} <= set(each["verbs"]) and kind not in self.paths:
                    scope = "/namespaces/default" if each["namespaced"] else ""
                    self.paths[kind] = f"{root}{scope}/{each['name']}"
                    self.schemas[kind] = by_kind[group, version, kind]

    def build(self, kind, *patches):
        body = {"metadata": {"name": "a"}, **yaml.safe_load(VALID.get(kind, "{}"))}
        if kind == "PodCertificateRequest":
            body["spec"] = certificates.build_request_spec(self.version)
        for patch in patches:
            body = apply_merge_patch(body, patch)
        return body

    def create(self, kind, *patches):
        return self.rest.create(self.paths[kind], self.build(kind, *patches))["metadata"]["name"]

    def try_write(self, kind, patch, target="", user=""):
        """Creates an object, or patches ``target``, as a dry run. Returns the status and the object or errors."""
        more = {"headers": {"Impersonate-User": user} if user else {}}
        if target:
            path = f"{self.paths[kind]}/{target}"
            return _outcome(self.rest, path, patch, "PATCH", content_type=MERGE_PATCH, **more)[:2]
        return _outcome(self.rest, self.paths[kind], self.build(kind, patch), **more)[:2]


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    folder = tmp_path_factory.mktemp("newest")
    gates = ",".join(
        f"{name}=true" for name, is_on in read_gate_defaults().items() if name in LATEST and not is_on
    )
    flags = f"--feature-gates={gates}", "--runtime-config=api/all=true", "--allow-privileged"
    with (
        real_apiserver(folder, *flags, "--disable-admission-plugins=ServiceAccount") as real,
        closing(Rest(real.kubeconfig)) as theirs,
        cluster_in_thread(
            folder / "ours",
            nodes=0,
            controllers=(),
            scheduler=False,
            disable_admission_plugins=("ServiceAccount",),
        ),
        closing(Rest(folder / "ours")) as ours,
    ):
        yield Server(ours), Server(theirs)


class FieldWalk:
    """Generates values for each field that both servers have. A type is walked where it first appears."""

    def __init__(self, servers):
        self._servers = servers
        self._walked = set()

    def generate(self, ours, theirs, path):
        if "$ref" in ours:
            names = [each["$ref"].rpartition("/")[2] for each in (ours, theirs)]
            owner = names[0].rpartition(".")[2]
            if owner in SPECIAL_SAMPLES:
                yield from ((path, value) for value in SPECIAL_SAMPLES[owner])
                return
            yield path, {}
            if names[0] in self._walked:
                return
            self._walked.add(names[0])
            ours, theirs = (server.types[name] for server, name in zip(self._servers, names, strict=True))
        for name, schema in ours.get("properties", {}).items():
            if name not in theirs.get("properties", ()):
                continue
            for at, value in self.generate(schema, theirs["properties"][name], f"{path}.{name}"):
                yield at, {name: value}
        if "items" in ours:
            for at, value in self.generate(ours["items"], theirs["items"], path):
                yield at, [value]
        elif "additionalProperties" in ours:
            for at, value in self.generate(
                ours["additionalProperties"], theirs["additionalProperties"], path
            ):
                yield at, {"a": value}
        elif ours.get("format") == "byte":
            yield path, "YQ=="
        else:
            yield from ((path, value) for value in SAMPLES.get(ours.get("type"), ()))


def merge_lists(valid, patch):
    """Merges a list's item into that of the valid object, so that it keeps its required fields."""
    if isinstance(valid, dict) and isinstance(patch, dict):
        merged = {name: merge_lists(valid.get(name), value) for name, value in patch.items()}
        # Only one member of a union may be set.
        if "firstAvailable" in patch:
            return {"exactly": None} | merged
        if "csi" in valid and any(isinstance(value, dict) for value in patch.values()):
            return {"csi": None} | merged
        return merged
    if isinstance(valid, list) and valid:
        return [apply_merge_patch(valid[0], merge_lists(valid[0], patch[0]))]
    return patch


def summarize(path, status, result):
    """Returns the fields with errors, or the stored value. The wording of errors depends on the version."""
    if status == 422:
        fields = sorted({field or "" for field, _, _ in result})
        # Newer versions no longer look into a spec that must not change.
        return status, ["spec"] if "spec" in fields else fields
    for name in path.split(".")[1:]:
        result = result[0] if isinstance(result, list) and result else result
        result = result.get(name) if isinstance(result, dict) and status < 300 else None
    return status, result if path.count(".") > 1 else None


def test_every_field_is_refused_and_defaulted_alike(servers):
    ours, theirs = servers
    walk, different = FieldWalk(servers), {}
    for kind in sorted(
        sample(NEWEST_KINDS, of=list(ours.paths)),
        key=lambda kind: (kind not in ("Pod", "Job"), "Template" in kind),
    ):
        (name,) = {server.create(kind) for server in servers}
        cases = list(walk.generate(ours.schemas[kind], theirs.schemas[kind], kind))
        for path, value in cases:
            if path in (f"{kind}.kind", f"{kind}.apiVersion") or path in KNOWN_DIFFERENCES:
                continue
            patch = merge_lists(ours.build(kind), value)
            # A create of an existing name would end with a conflict.
            create = apply_merge_patch({"metadata": {"name": "b"}}, patch), ""
            writes = [(patch, f"{name}/status")] if "status" in patch else [create, (patch, name)]
            for write in writes:
                mine, other = (summarize(path, *server.try_write(kind, *write)) for server in servers)
                if mine != other:
                    different.setdefault(path, f"{write}: {mine} here, {other} there")
    assert different == {}


def compare(servers, kind, patch, *where):
    """Asserts that both servers give the same status and errors, and returns the status."""
    ours, theirs = (server.try_write(kind, patch, *where) for server in servers)
    assert ours[0] == theirs[0], (ours, theirs)
    assert ours[0] < 300 or ours == theirs
    return ours[0]


def test_trust_bundles_have_the_same_errors(servers):
    for text in (f"comment\n{ROOT}comment", ROOT.replace("\n", "\r\n"), ROOT.strip()):
        bundle = {"metadata": {"name": "good"}, "spec": {"trustBundle": text}}
        assert compare(servers, "ClusterTrustBundle", bundle) == 201
    for text in (
        ROOT * 2,
        f" {ROOT}",
        f"\ufeff{ROOT}",
        ROOT + ROOT.replace("CERTIFICATE", "PRIVATE KEY"),
        ROOT.replace("-\n", "-\nA: b\n\n", 1),
        ROOT.replace("-\nM", "-\nA"),
        build_certificate(is_ca=False),
        "a" * (2**20 + 1),
    ):
        assert compare(servers, "ClusterTrustBundle", {"spec": {"trustBundle": text}}) == 422
    for patch in ({"metadata": {"name": "a:b"}}, {"spec": {"signerName": SIGNER}}):
        assert compare(servers, "ClusterTrustBundle", patch) == 422


def test_a_signers_status_updates_have_the_same_errors(servers):
    kind, issued = "PodCertificateRequest", build_issued_status()
    for server in servers:
        server.create(kind, {"metadata": {"name": "open"}})
    for status in (
        build_issued_status(key=certificates.OTHER_KEY),
        build_issued_status(age=6),
        *(build_issued_status(minutes=minutes) for minutes in (59, 1441)),
        *(build_issued_status(refresh=minutes) for minutes in (9, 111)),
        *(issued | {name: None} for name in issued),
        *(issued | {name: "2020-01-01T00:00:00Z"} for name in ("notBefore", "notAfter")),
        issued | {"certificateChain": issued["certificateChain"] + ROOT.replace("-\nM", "-\nA")},
        issued | {"conditions": [build_condition("Denied")]},
        {"conditions": [build_condition("Denied"), build_condition("Failed", "False"), build_condition("A")]},
    ):
        assert compare(servers, kind, {"status": status}, "open/status") == 422
    for server in servers:
        server.rest.ok(
            "PATCH", f"{server.paths[kind]}/open/status", {"status": issued}, content_type=MERGE_PATCH
        )
    assert compare(servers, kind, {"status": build_issued_status(refresh=70)}, "open/status") == 422


def grant(servers, user, *rules):
    """Lets the user write all certificates and policies, and adds the rules."""
    groups = ["certificates.k8s.io", "admissionregistration.k8s.io"]
    writes = {"apiGroups": groups, "resources": ["*"], "verbs": ["create", "patch", "watch"]}
    named, subjects = {"metadata": {"name": user}}, [{"kind": "User", "name": user}]
    for server in servers:
        server.create("ClusterRole", named, {"rules": [writes, *rules]})
        server.create("ClusterRoleBinding", named, {"roleRef": {"name": user}, "subjects": subjects})
        deadline = time.monotonic() + SECONDS
        while server.try_write("ClusterTrustBundle", {}, "missing", user)[0] == 403:
            assert time.monotonic() < deadline


def test_only_a_signer_answers_its_requests_and_labels_its_bundles(servers):
    bundle = "example.com:mesh:a"
    for server in servers:
        server.create("PodCertificateRequest", {"metadata": {"name": "mine"}})
        server.create("ClusterTrustBundle", {"metadata": {"name": bundle}, "spec": {"signerName": SIGNER}})
    for user, signer, expected in (
        ("mesh", SIGNER, [200, 200, 200]),
        ("domain", "example.com/*", [200, 200, 200]),
        ("other", "example.com/other", [422, 403, 200]),
    ):
        rule = {"apiGroups": ["*"], "resources": ["signers"], "resourceNames": [signer], "verbs": ["*"]}
        grant(servers, user, rule)
        assert expected == [
            compare(servers, "PodCertificateRequest", {"status": build_issued_status()}, "mine/status", user),
            compare(servers, "ClusterTrustBundle", {"metadata": {"labels": {"a": "b"}}}, bundle, user),
            compare(servers, "ClusterTrustBundle", {"metadata": {"finalizers": ["a.io/b"]}}, bundle, user),
        ]


@pytest.mark.parametrize("kind", ["ValidatingAdmissionPolicy", "MutatingAdmissionPolicy"])
def test_a_policy_needs_read_access_to_its_parameters(servers, kind):
    user, new = kind.lower(), {"metadata": {"name": "new"}}
    grant(servers, user, {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]})
    for param, expected in (("ConfigMap", 201), ("Secret", 422), ("Unknown", 422)):
        name, policy = param.lower(), {"spec": {"paramKind": {"apiVersion": "v1", "kind": param}}}
        assert compare(servers, kind, new | policy, "", user) == expected
        for server in servers:
            server.create(kind, policy, {"metadata": {"name": name}})
        assert compare(servers, kind, {"metadata": {"labels": {"a": "b"}}}, name, user) == 200
    for name, ref, expected in (
        ("configmap", {"name": "a"}, 201),
        ("configmap", {"selector": {}}, 422),
        *((name, {"name": "a"}, 422) for name in ("secret", "unknown", "missing")),
    ):
        binding = new | {"spec": {"policyName": name, "paramRef": ref | {"parameterNotFoundAction": "Deny"}}}
        ours, theirs = (server.try_write(f"{kind}Binding", binding, "", user) for server in servers)
        assert ours[0] == theirs[0] == expected
        # For a mutating policy, upstream's message swaps the user and the verb.
        assert expected == 201 or kind.startswith("Mutating") or ours == theirs
