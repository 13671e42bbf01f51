"""A configuration that the API server would refuse is an error when it is created."""

import pytest

from kube.api.types.core_v1 import Taint
from kube.kubelet.config import ExtraMount, KubeletConfig


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"node_name": "Node_1"}, "node 'Node_1': a lowercase RFC 1123 subdomain must consist of"),
        ({"capacity": {"cpu": "lots"}}, "capacity of cpu, 'lots': quantities must match"),
        ({"reserved": {"memory": "-1Gi"}}, "reserved of memory is negative: -1Gi"),
        ({"labels": {"a b": "c"}}, "label 'a b': name part must consist of"),
        ({"labels": {"a": "c d"}}, "label 'a': a valid label must be"),
        (
            {"capacity": {"example.com/gpu": "1500m"}},
            "capacity of example.com/gpu is not a whole number: 1500m",
        ),
        ({"annotations": {"a b": "c"}}, "annotation 'a b': name part must consist of"),
        ({"taints": (Taint(key="a b", effect="NoSchedule"),)}, "taint 'a b': name part must consist of"),
        (
            {"taints": (Taint(key="a", effect="NoSchedule"),) * 2},
            "taint 'a': two taints have this key and the",
        ),
        ({"pod_cidr": "10.0.0.1/16"}, "pod_cidr: 10.0.0.1/16 has host bits set"),
    ],
)
def test_the_error_names_the_wrong_value(given, message):
    with pytest.raises(ValueError, match=r"^node ") as raised:
        KubeletConfig(**{"node_name": "n", **given})
    assert message in str(raised.value)


def test_amounts_may_be_numbers():
    assert KubeletConfig(node_name="n", capacity={"cpu": 96}).capacity == {"cpu": 96}


@pytest.mark.parametrize(("name", "warns"), [("hugepages-32Mi", False), ("ephemeral-storag", True)])
def test_only_a_resource_that_no_pod_can_request_gets_a_warning(name, warns, caplog):
    KubeletConfig(node_name="n", capacity={name: "0"})
    assert ("no pod can request" in caplog.text) == warns


@pytest.mark.parametrize(("path", "warns"), [("/mnt/absolute", False), ("mnt/relative", True)])
def test_only_a_relative_path_in_the_node_gets_a_warning(path, warns, tmp_path, caplog):
    ExtraMount(path, str(tmp_path))
    assert ("no volume can match" in caplog.text) == warns
