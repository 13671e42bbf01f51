"""Messages about values of a wrong type name the type that Go has for the field."""

import pytest

from kube.api.resources import build_builtin_resource_table
from kube.apimachinery.serializer import DecodeError

CASES = {
    '{"spec":{"restartPolicy":5}}': "number into Go struct field PodSpec.spec.restartPolicy of type v1.RestartPolicy",
    '{"spec":{"nodeName":5}}': "number into Go struct field PodSpec.spec.nodeName of type string",
    '{"spec":{"overhead":"x"}}': "string into Go struct field PodSpec.spec.overhead of type v1.ResourceList",
    '{"spec":{"tolerations":{}}}': "object into Go struct field PodSpec.spec.tolerations of type []v1.Toleration",
    '{"metadata":{"uid":true}}': "bool into Go struct field ObjectMeta.metadata.uid of type types.UID",
    '{"metadata":{"creationTimestamp":5}}': "number into Go struct field ObjectMeta.metadata.creationTimestamp of type string",
    '{"spec":{"containers":[{"securityContext":{"capabilities":{"add":"x"}}}]}}': (
        "string into Go struct field Capabilities.spec.containers.securityContext.capabilities.add of type []v1.Capability"
    ),
    '{"spec":{"containers":[{"securityContext":{"capabilities":{"add":[5]}}}]}}': (
        "number into Go struct field Capabilities.spec.containers.securityContext.capabilities.add of type v1.Capability"
    ),
}


@pytest.mark.parametrize("text", CASES)
def test_wrong_types_in_pods(text):
    pods = build_builtin_resource_table().by_kind("", "v1", "Pod")
    with pytest.raises(DecodeError) as refused:
        pods.objects.decode_strict(text.encode())
    assert str(refused.value) == f"json: cannot unmarshal {CASES[text]}"


def test_keys_of_maps_have_types_too():
    requests = b'{"metadata":{},"spec":{"extra":[]}}'
    signing = build_builtin_resource_table().by_kind("certificates.k8s.io", "v1", "CertificateSigningRequest")
    with pytest.raises(DecodeError, match=r"spec\.extra of type map\[string\]v1\.ExtraValue"):
        signing.objects.decode(requests)


def test_the_kind_of_an_object_is_a_string():
    sets = build_builtin_resource_table().by_kind("apps", "v1", "StatefulSet")
    for body, field in (
        (b'{"kind":{}}', "StatefulSet.TypeMeta.kind"),
        (
            b'{"spec":{"volumeClaimTemplates":[{"kind":{}}]}}',
            "PersistentVolumeClaim.spec.volumeClaimTemplates.TypeMeta.kind",
        ),
    ):
        with pytest.raises(DecodeError) as refused:
            sets.objects.decode_strict(body)
        assert (
            str(refused.value) == f"json: cannot unmarshal object into Go struct field {field} of type string"
        )
