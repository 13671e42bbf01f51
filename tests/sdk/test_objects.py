"""Objects as dicts and YAML, and what a wrong one is told."""

import re

import pytest

import kube
from kube.api.types.core_v1 import Container, Pod, PodSpec, ResourceRequirements, Secret
from kube.apimachinery.meta.v1 import ManagedFieldsEntry, ObjectMeta
from kube.client.interface import ObjectList
from kube.client.mistakes import explain_invalid_object


def pod(**fields):
    return Pod(metadata=ObjectMeta(name="web"), spec=PodSpec(containers=(Container(name="c", **fields),)))


def test_objects_round_trip_through_dicts():
    site = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "a"}, "spec": {"pages": [1]}}
    assert kube.to_dict(kube.from_dict(site)) == site
    assert kube.from_dict(kube.to_dict(pod(image="i"))) == pod(image="i")
    assert kube.from_dict({"metadata": {"name": "a"}}, Pod) == Pod(metadata=ObjectMeta(name="a"))
    assert kube.to_dict(ObjectList((pod(),), "1"))["items"] == [kube.to_dict(pod())]


def test_yaml_and_repr_omit_unimportant_fields():
    metadata = ObjectMeta(name="a", managed_fields=(ManagedFieldsEntry(manager="m"),))
    secret = Secret(metadata=metadata, data={"k": b"hi"})
    assert kube.to_yaml(secret) == "apiVersion: v1\ndata:\n  k: aGk=\nkind: Secret\nmetadata:\n  name: a\n"
    assert (repr(secret), repr(metadata)) == ("<Secret a>", "ObjectMeta(name='a')")


@pytest.mark.parametrize(
    ("obj", "message"),
    [
        (pod(command="sleep 1"), "spec.containers[0].command: pass a list of str, not str"),
        (pod(ports=[80]), "spec.containers[0].ports[0]: pass ContainerPort, not int"),
        (pod(resources=ResourceRequirements(limits={"cpu": "much"})), "limits['cpu']: quantities must match"),
        (
            Secret(data={"a": "hunter2!"}),
            "data['a']: pass bytes or base64; the plain text of a Secret belongs in",
        ),
    ],
)
def test_a_wrong_value_is_named_by_its_path(obj, message):
    assert message in explain_invalid_object(obj, type(obj)).message


def test_an_unknown_field_names_the_nearest():
    with pytest.raises(
        kube.ApiError, match=re.escape('unknown field "spec.node_name": did you mean nodeName?')
    ):
        kube.from_dict({"spec": {"node_name": "a"}}, Pod)
