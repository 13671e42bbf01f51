"""What the authors of everything but pods are told."""

from importlib import import_module

import msgspec
import pytest

from kube.api.resources import build_builtin_resource_table
from kube.api.warnings.kinds import KINDS_BY_MODULE, get_warning_checks_for_kind
from kube.apimachinery.serializer import decode

TABLE = build_builtin_resource_table({"api/all": True})
TEMPLATE = {"spec": {"containers": [{"name": "c", "env": [{"name": "A"}, {"name": "A"}]}]}}
HIDDEN = 'env[1]: hides previous definition of "A", which may be dropped when using apply'
METADATA = {"name": "x"}


def make(api_version, kind, **fields):
    row = TABLE.by_api_version(api_version, kind)
    return decode(row.type, msgspec.json.encode({"metadata": METADATA, **fields}))


def service(**spec):
    return make("v1", "Service", spec={"type": "ClusterIP", "sessionAffinity": "None", **spec})


CASES = {
    "Deployment": (
        make("apps/v1", "Deployment", spec={"template": TEMPLATE}),
        [f"spec.template.spec.containers[0].{HIDDEN}"],
    ),
    "Deployment, name": (
        make("apps/v1", "Deployment", metadata={"name": "a.b"}),
        [
            "metadata.name: this is used in Pod names and hostnames, which can result in surprising behavior; a DNS"
        ],
    ),
    "Deployment, AppArmor": (
        make(
            "apps/v1",
            "Deployment",
            spec={
                "template": {
                    "metadata": {
                        "annotations": {"container.apparmor.security.beta.kubernetes.io/c": "unconfined"}
                    },
                    "spec": {"containers": [{"name": "c"}]},
                }
            },
        ),
        [
            (
                "spec.template.metadata.annotations[container.apparmor.security.beta.kubernetes.io/c]: deprecated since "
                'v1.30; use the "appArmorProfile" field instead'
            )
        ],
    ),
    "StatefulSet": (
        make(
            "apps/v1",
            "StatefulSet",
            spec={
                "revisionHistoryLimit": -1,
                "volumeClaimTemplates": [{"spec": {"resources": {"requests": {"storage": "1m"}}}}],
            },
        ),
        [
            'spec.volumeClaimTemplates[0].resources.requests[storage]: fractional byte value "1m" is invalid',
            "spec.revisionHistoryLimit: a negative value retains all historical revisions;",
        ],
    ),
    "CronJob": (
        make("batch/v1", "CronJob", spec={"jobTemplate": {"spec": {"template": TEMPLATE}}}),
        [f"spec.jobTemplate.spec.template.spec.containers[0].{HIDDEN}"],
    ),
    "Job": (
        make(
            "batch/v1",
            "Job",
            spec={"completionMode": "Indexed", "completions": 100001, "parallelism": 10001, "template": {}},
        ),
        ["spec: In Indexed Jobs with a number of completions higher than 10^5 and a parallelism"],
    ),
    "PodTemplate": (
        make("v1", "PodTemplate", template=TEMPLATE),
        [f"template.spec.containers[0].{HIDDEN}"],
    ),
    "Service, headless": (
        service(
            clusterIP="None", externalIPs=["1.2.3.4"], loadBalancerIP="1.2.3.4", sessionAffinity="ClientIP"
        ),
        [
            "spec.loadBalancerIP is ignored for headless services",
            "spec.externalIPs is ignored for headless services",
            "spec.SessionAffinity is ignored for headless services",
        ],
    ),
    "Service": (
        service(
            externalIPs=["1.2.3.4"],
            externalName="e",
            trafficDistribution="PreferClose",
            loadBalancerSourceRanges=["10.0.0.1/8", "FD00::/8"],
        ),
        [
            "spec.externalIPs is deprecated and may no longer be implemented in some clusters",
            (
                'spec.loadBalancerSourceRanges[0]: CIDR value "10.0.0.1/8" is ambiguous in this context (should be '
                '"10.0.0.0/8" or "10.0.0.1/32"?)'
            ),
            'spec.loadBalancerSourceRanges[1]: IPv6 CIDR value "FD00::/8" should be in RFC 5952 canonical format ("fd00::/8")',
            'spec.externalName is ignored when spec.type is not "ExternalName"',
            'spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"',
        ],
    ),
    "Ingress": (
        make(
            "networking.k8s.io/v1",
            "Ingress",
            metadata={"name": "x", "annotations": {"kubernetes.io/ingress.class": "nginx"}},
        ),
        [
            "annotation \"kubernetes.io/ingress.class\" is deprecated, please use 'spec.ingressClassName' instead"
        ],
    ),
    "NetworkPolicy": (
        make(
            "networking.k8s.io/v1",
            "NetworkPolicy",
            spec={"podSelector": {}, "egress": [{"to": [{"ipBlock": {"cidr": "10.0.0.0/08"}}]}]},
        ),
        [
            'spec.egress[0].to[0].ipBlock.cidr: non-standard CIDR value "10.0.0.0/08" is invalid: use "10.0.0.0/8"'
        ],
    ),
    "EndpointSlice": (
        make("discovery.k8s.io/v1", "EndpointSlice", addressType="FQDN", endpoints=[{"addresses": ["a.b"]}]),
        ["spec.addressType: FQDN endpoints are deprecated"],
    ),
    "Endpoints": (
        make("v1", "Endpoints", subsets=[{"addresses": [{"ip": "FD00::1"}]}]),
        ['subsets[0].addresses[0].ip: IPv6 address "FD00::1" should be in RFC 5952'],
    ),
    "PersistentVolume": (
        make(
            "v1",
            "PersistentVolume",
            metadata={"name": "x", "annotations": {"volume.beta.kubernetes.io/storage-class": "c"}},
            spec={"persistentVolumeReclaimPolicy": "Recycle", "rbd": {"monitors": [], "image": "i"}},
        ),
        [
            "metadata.annotations[volume.beta.kubernetes.io/storage-class]: deprecated since v1.8;",
            "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated.",
            "spec.rbd: deprecated in v1.28, non-functional in v1.31+",
        ],
    ),
    "PersistentVolumeClaim": (
        make("v1", "PersistentVolumeClaim", spec={"resources": {"requests": {"storage": "1m"}}}),
        ['spec.resources.requests[storage]: fractional byte value "1m" is invalid, must be an integer'],
    ),
    "StorageClass": (
        make(
            "storage.k8s.io/v1",
            "StorageClass",
            allowedTopologies=[
                {
                    "matchLabelExpressions": [
                        {"key": "failure-domain.beta.kubernetes.io/zone", "values": ["a"]}
                    ]
                }
            ],
        ),
        [
            'allowedTopologies[0].matchLabelExpressions[0].key: deprecated since v1.17; use "topology.kubernetes.io/zone"'
        ],
    ),
    "CSIStorageCapacity": (
        make(
            "storage.k8s.io/v1",
            "CSIStorageCapacity",
            nodeTopology={"matchLabels": {"beta.kubernetes.io/os": "linux"}},
        ),
        ["nodeTopology.matchLabels.beta.kubernetes.io/os: deprecated since v1.14;"],
    ),
    "CSIDriver": (
        make("storage.k8s.io/v1", "CSIDriver", spec={"tokenRequests": [{"audience": "a"}]}),
        ["spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true"],
    ),
    "Node": (
        make("v1", "Node", spec={"externalID": "i", "podCIDRs": ["10.0.0.0/24"]}),
        ["spec.externalID: this field is deprecated, and is unused by Kubernetes"],
    ),
    "ResourceQuota": (
        make("v1", "ResourceQuota", spec={"hard": {"cpu": "2", "limits.cpu": "1", "requests.memory": "1Gi"}}),
        ["ResourceQuota cpu (2) should be less than limits.cpu (1)"],
    ),
    "ServiceAccount": (
        make(
            "v1",
            "ServiceAccount",
            metadata={"name": "x", "annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}},
        ),
        ["metadata.annotations[kubernetes.io/enforce-mountable-secrets]: deprecated in v1.32+; prefer"],
    ),
    "RuntimeClass": (
        make(
            "node.k8s.io/v1",
            "RuntimeClass",
            handler="h",
            scheduling={"nodeSelector": {"beta.kubernetes.io/arch": "amd64"}},
        ),
        ["scheduling.nodeSelector: deprecated since v1.14;"],
    ),
    "ResourceSlice": (
        make("resource.k8s.io/v1", "ResourceSlice", spec={"driver": "A.example.com", "pool": {}}),
        ['spec.driver: driver names should be lowercase; "A.example.com" contains uppercase characters'],
    ),
    "CustomResourceDefinition": (
        make(
            "apiextensions.k8s.io/v1",
            "CustomResourceDefinition",
            spec={
                "versions": [
                    {
                        "name": "v1",
                        "schema": {
                            "openAPIV3Schema": {
                                "properties": {
                                    "a": {"type": "string", "format": "date-time"},
                                    "b": {"type": "array", "items": {"type": "integer", "format": "uint8"}},
                                    "c": {"type": "string", "format": "colour"},
                                }
                            }
                        },
                    }
                ]
            },
        ),
        ['unrecognized format "uint8"', 'unrecognized format "colour"'],
    ),
    "ValidatingAdmissionPolicy": (
        make(
            "admissionregistration.k8s.io/v1",
            "ValidatingAdmissionPolicy",
            metadata={"name": "a.static.k8s.io"},
        ),
        ['metadata.name: names ending with ".static.k8s.io" are reserved'],
    ),
}


@pytest.mark.parametrize(("obj", "expected"), CASES.values(), ids=CASES)
def test_a_new_object_gets_its_warnings(obj, expected):
    found = get_warning_checks_for_kind(type(obj)).create(obj)
    assert len(found) == len(expected), found
    for said, begins in zip(found, expected, strict=True):
        assert said.startswith(begins)


def test_an_update_of_a_template_warns_again_if_the_spec_has_changed():
    made = CASES["Deployment"][0]
    rules = get_warning_checks_for_kind(type(made))
    assert rules.update(made, made) == []
    changed = msgspec.structs.replace(made, metadata=msgspec.structs.replace(made.metadata, generation=2))
    assert rules.update(changed, made) == rules.create(made)


def test_a_crd_update_warns_only_about_new_problems():
    made = CASES["CustomResourceDefinition"][0]
    assert get_warning_checks_for_kind(type(made)).update(made, made) == []


def test_every_kind_is_where_the_table_says():
    for module, kinds in KINDS_BY_MODULE.items():
        found = {
            f"{kind.__module__.rpartition('.')[2]}.{kind.__name__}"
            for kind in import_module(f"kube.api.warnings.{module}").WARNINGS
        }
        assert found == set(kinds)


def test_a_kind_without_warning_rules_gets_no_warnings():
    kind = TABLE.by_api_version("v1", "ConfigMap").type
    assert (
        get_warning_checks_for_kind(kind).create,
        get_warning_checks_for_kind(kind).update,
        get_warning_checks_for_kind(kind).status,
    ) == (None, None, None)
