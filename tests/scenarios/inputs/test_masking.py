import re

import pytest

from kube.scenarios.inputs.masking import Masker


@pytest.mark.parametrize(
    ("kind", "spec", "masked"),
    [
        ("Pod", {"containers": [{"name": "a", "args": ["hunter"], "ports": [{"name": "b"}]}]}, True),
        ("Pod", {"command": ["sleep", "1"], "env": [{"name": "A", "value": "hunter"}]}, True),
        ("Pod", {"annotations": {"example.com/a": "hunter", "kubernetes.io/a": "b"}}, True),
        ("Pod", {"nodeSelector": {"command": "hunter"}}, False),
        ("ResourceSlice", {"attributes": {"command": {"string": "hunter"}, "args": 1}}, True),
        ("CustomResourceDefinition", {"properties": {"args": {"type": "hunter"}}}, False),
        ("Database", {"users": [{"password": "hunter"}], "replicas": 2}, True),
    ],
)
def test_only_free_text_is_masked(kind, spec, masked):
    tree = {"apiVersion": "v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec}
    expected = str(tree).replace("hunter", "masked") if masked else str(tree)
    result = Masker().mask_object(tree, is_custom=kind == "Database")
    assert re.sub(r"-value-\d", "", str(result)) == expected
