"""The rules that kube-apiserver 1.34 lacks, and objects that were stored before there were rules."""

import json

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed448, rsa
from cryptography.hazmat.primitives.hashes import SHA256

from kube import ApiError, Cluster
from kube.api.types.certificates_v1 import PodCertificateRequest
from kube.api.types.storagemigration_v1 import StorageVersionMigration
from tests.compatibility.certificates import (
    build_condition,
    build_csr,
    build_issued_status,
    build_request_spec,
    to_base64,
)

REQUEST = {"metadata": {"name": "a", "namespace": "a", "resourceVersion": "1"}, "spec": build_request_spec()}
MIGRATION = {"metadata": {"name": "a", "resourceVersion": "1"}, "spec": {"resource": {"resource": "pods"}}}
SUCCEEDED = {"conditions": [build_condition("Succeeded")]}


@pytest.mark.parametrize(
    ("create", "error"),
    [
        (lambda: b"", "must be set"),
        (lambda: b"a", "must be a valid PKCS#10 CSR"),
        (lambda: b"a" * 10241, "Too long"),
        (lambda: build_csr()[:-8] + bytes(8), "invalid signature"),
        (lambda: build_csr(ec.generate_private_key(ec.SECP224R1()), SHA256()), '"curve P-224"'),
        (lambda: build_csr(rsa.generate_private_key(65537, 1024), SHA256()), '"1024-bit modulus"'),
        (lambda: build_csr(ed448.Ed448PrivateKey.generate()), "unknown public key type"),
    ],
)
def test_a_request_needs_a_signed_and_supported_key(faults, create, error):
    (found,) = faults(PodCertificateRequest, REQUEST, {"spec.stubPKCS10Request": to_base64(create())})
    assert error in found


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"spec.unverifiedUserAnnotations": {"a": "", "A.io/a": ""}}, '"a": must be a domain-prefixed key'),
        ({"spec.signerName": "a.kubernetes.io/a", "spec.maxExpirationSeconds": 86401}, "[3600, 86400]"),
        ({"spec.podUID": ""}, "must not be empty"),
    ],
)
def test_a_mistake_in_a_request_is_named(faults, changes, error):
    (found,) = faults(PodCertificateRequest, REQUEST, changes)
    assert error in found


def test_an_issued_certificate_has_well_formed_names(update_faults):
    names = [*map(x509.DNSName, ("a.b", "a..b", ".a", "")), *map(x509.RFC822Name, ("a@b", "a"))]
    found = update_faults(
        PodCertificateRequest, REQUEST, {}, {"status": build_issued_status(names=names)}, "status"
    )
    assert [each.split('"')[1] for each in found] == ["a..b", ".a", "", "a"]


def test_the_resource_of_a_migration_is_immutable(faults, update_faults):
    found = faults(
        StorageVersionMigration, MIGRATION, {"spec.resource": {"resource": "Pod", "group": "a/v1"}}
    )
    found += update_faults(StorageVersionMigration, MIGRATION, {}, {"spec.resource.group": "a"})
    assert [each.partition(":")[0] for each in found] == [
        "spec.resource.resource",
        "spec.resource.group",
        "spec",
    ]


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ({}, {"resourceVersion": "01"}, "not well formed"),
        ({"resourceVersion": "1"}, {"resourceVersion": "2"}, "immutable"),
        (SUCCEEDED, {}, "Success condition cannot be set to false"),
        ({}, {"conditions": [build_condition("Succeeded"), build_condition("Failed")]}, "at the same time"),
    ],
)
def test_a_migrations_status_only_advances(update_faults, old, new, error):
    (found,) = update_faults(StorageVersionMigration, MIGRATION, {"status": old}, {"status": new}, "status")
    assert error in found


async def test_invalid_objects_of_earlier_releases_can_be_labelled_and_deleted():
    async with Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        client = cluster.client
        for kind in ("ClusterTrustBundle", "PodCertificateRequest", "StorageVersionMigration"):
            (resource,) = client.resources.resolve(kind)
            metadata = {"name": "A:", "uid": "1", "finalizers": ["a.io/a"]}
            if resource.namespaced:
                metadata["namespace"] = "default"
            stored = {"apiVersion": resource.api_version, "kind": kind, "metadata": metadata}
            key = f"/registry/{resource.plural}/{'default/' if resource.namespaced else ''}A:"
            await cluster.store.unguarded.put(key.encode(), json.dumps(stored).encode())
            labelled = await client.patch(kind, "A:", {"metadata": {"labels": {"a": "b"}}})
            assert labelled.metadata.labels == {"a": "b"}
            await client.delete(kind, "A:")
            await client.patch(kind, "A:", {"metadata": {"finalizers": None}})
            assert not (await client.list(kind)).items


async def test_the_status_of_an_image_volume_names_its_image():
    async with Cluster(
        nodes=0,
        controllers=(),
        scheduler=False,
        disable_admission_plugins=["ServiceAccount"],
        feature_gates={"ImageVolumeWithDigest": True},
    ) as cluster:
        await cluster.client.apply(
            "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}"
        )
        status = {"containerStatuses": [{"name": "a", "volumeMounts": [{"volumeStatus": {"image": {}}}]}]}
        with pytest.raises(ApiError, match="imageRef must not be empty"):
            await cluster.client.patch("pod", "a", {"status": status}, subresource="status")
