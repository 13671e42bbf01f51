"""Updates keep what an older client drops, and accept what an older release has stored."""

import pytest
from msgspec import convert
from msgspec.structs import replace

from kube.api.defaults import apply_defaults
from kube.api.types.core_v1 import ConfigMap, Pod, PodStatus, PodTemplate
from kube.apimachinery.errors import ApiError

CONTAINERS = [{"name": "c", "image": "i"}]


def pod(**spec):
    metadata = {"name": "p", "namespace": "default"}
    return convert({"metadata": metadata, "spec": {"containers": CONTAINERS, **spec}}, Pod)


async def stored(api, plural, obj):
    """Writes the object without admission or validation."""
    store, metadata = api.stores["", plural], obj.metadata
    obj = apply_defaults(replace(obj, metadata=replace(metadata, uid="u")))
    return (await store.storage.create(store.key(metadata.namespace, metadata.name), obj)).object


async def test_a_pod_keeps_its_own_resources(api):
    made = await api.create(pod(resources={"limits": {"cpu": "1"}}))
    assert (await api.update(replace(made, spec=replace(made.spec, resources=None)))).spec == made.spec


async def test_a_status_keeps_the_names_of_claims(api):
    container = {**CONTAINERS[0], "resources": {"limits": {"example.com/gpu": "1"}}}
    made = await api.create(
        pod(containers=[container], resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "gpu"}])
    )
    mapping = {"containerName": "c", "resourceName": "example.com/gpu", "requestName": "r"}
    names = {
        "resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "p-gpu"}],
        "extendedResourceClaimStatus": {"resourceClaimName": "p-more", "requestMappings": [mapping]},
    }
    named = await api.update(replace(made, status=convert(names, PodStatus)), subresource="status")
    running = await api.update(replace(named, status=PodStatus(phase="Running")), subresource="status")
    assert running.status == replace(named.status, phase="Running")
    assert running.status.resource_claim_statuses[0].resource_claim_name == "p-gpu"


async def test_a_stored_template_whose_image_volume_has_no_reference_can_be_changed(api):
    container = {**CONTAINERS[0], "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    spec = {"containers": [container], "volumes": [{"name": "v", "image": {}}]}
    template = convert(
        {"metadata": {"name": "t", "namespace": "default"}, "template": {"spec": spec}}, PodTemplate
    )
    with pytest.raises(ApiError, match=r"volumes\[0\]\.image\.reference: Required value"):
        await api.create(template)
    old = await stored(api, "podtemplates", template)
    new = await api.update(replace(old, metadata=replace(old.metadata, labels={"a": "b"})))
    with pytest.raises(ApiError, match=r"metadata\.labels"):
        await api.update(replace(new, metadata=replace(new.metadata, labels={"a b": ""})))


async def test_an_object_that_has_outlived_its_namespace_can_lose_its_finalizer(api):
    metadata = {"name": "left", "namespace": "gone", "finalizers": ["example.com/a"]}
    old = await stored(api, "configmaps", convert({"metadata": metadata}, ConfigMap))
    new = await api.update(replace(old, metadata=replace(old.metadata, finalizers=())), namespace="gone")
    assert not new.metadata.finalizers
