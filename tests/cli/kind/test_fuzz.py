"""Whatever a kind file contains, the result is settings or an error in the file's own terms."""

import json
import re
import sys
from functools import reduce
from typing import Any

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from hypothesis import given, settings
from hypothesis import strategies as st

from kube.apimachinery.config_files import ConfigFileError
from kube.cli.kind.settings import Options, build_cluster_settings

pytestmark = pytest.mark.long
PYTHON_WORDS = re.compile(
    r"object of type|has no attribute|Expected `|invalid literal|could not convert|NoneType|codec|Errno|embedded null"
)
FIELDS = {
    "ClusterConfiguration": """apiServer.certSANs apiServer.extraVolumes apiServer.extraArgs.feature-gates apiServer.extraArgs.runtime-config
        apiServer.extraArgs.audit-log-path apiServer.extraArgs.token-auth-file apiServer.extraArgs.event-ttl apiServer.extraArgs.goaway-chance
        apiServer.extraArgs.max-requests-inflight apiServer.extraArgs.oidc-issuer-url apiServer.extraArgs.enable-admission-plugins
        apiServer.extraArgs.service-node-port-range scheduler.extraArgs.config scheduler.extraArgs.feature-gates networking.podSubnet
        networking.serviceSubnet networking.dnsDomain controllerManager.extraArgs.controllers controllerManager.extraArgs.node-monitor-grace-period""",
    "InitConfiguration": """nodeRegistration.taints nodeRegistration.kubeletExtraArgs.node-labels nodeRegistration.kubeletExtraArgs.max-pods
        nodeRegistration.kubeletExtraArgs.register-with-taints nodeRegistration.kubeletExtraArgs.system-reserved""",
    "KubeletConfiguration": "maxPods registerWithTaints featureGates.WatchList kubeReserved.cpu",
}  # fmt: skip
FILE_FIELDS = """networking.ipFamily networking.podSubnet networking.apiServerAddress networking.dnsSearch featureGates.WatchList runtimeConfig.api/all
    nodes kubeadmConfigPatches kubeadmConfigPatchesJSON6902 containerdConfigPatches"""
WORDS = ("", "a=b", "a=b:NoSchedule", "cpu=1e999", "1", "-1s", "/a", "/a/\0", "dual", "::/0", "10.0.0.0/8", "NoSchedule", "[", "a = 1", "{kind: []}")  # fmt: skip
KEYS = ("name", "value", "key", "effect", "hostPath", "mountPath", "containerPath", "extraArgs", "extraMounts", "labels", "image", "kind", "patch")  # fmt: skip
VALUES = st.recursive(
    st.sampled_from(WORDS) | st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(KEYS), inner, max_size=3),
    max_leaves=5,
)


@st.composite
def paths(draw: st.DrawFn, fields: str) -> list[str]:
    """A known field, or one of its parents."""
    steps = draw(st.sampled_from(fields.split())).split(".")
    return steps[: len(steps) - draw(st.sampled_from((0, 0, 0, 1, 2)))]


def nest(steps: list[str], value: Any) -> Any:
    return reduce(lambda inner, step: {step: inner}, reversed(steps), value)


@st.composite
def files(draw: st.DrawFn) -> bytes:
    kind = draw(st.sampled_from(sorted(FIELDS)))
    steps, value = draw(paths(FIELDS[kind])), draw(VALUES)
    operation = {
        "op": draw(st.sampled_from(("add", "replace", "remove"))),
        "path": "".join(f"/{each}" for each in steps),
        "value": value,
    }
    json_patch = {"kind": kind, "patch": json.dumps([operation])}
    merge_patch = json.dumps({"kind": kind} | nest(steps or ["a"], value))
    forms = (
        {"kubeadmConfigPatches": [merge_patch]},
        {"kubeadmConfigPatchesJSON6902": [json_patch]},
        {"kubeadmConfigPatches": [merge_patch], "kubeadmConfigPatchesJSON6902": [json_patch, json_patch]},
        nest(draw(paths(FILE_FIELDS)) or ["name"], value),
    )
    head = {
        "kind": "Cluster",
        "apiVersion": "kind.x-k8s.io/v1alpha4",
        "nodes": [{"extraMounts": [{"hostPath": "missing", "containerPath": "/a"}]}],
    }
    data = json.dumps(head | draw(st.sampled_from(forms))).encode()
    if draw(st.integers(0, 9)) == 9:
        place = draw(st.integers(0, len(data)))
        return data[:place] + draw(st.binary(max_size=3)) + data[place + 1 :]
    return data


@settings(max_examples=300)
@given(files(), st.sampled_from(("oci", "simulated")), st.sampled_from(("1.34", "1.37")))
def test_no_file_causes_an_error_of_python(data: bytes, runtime: str, version: str) -> None:
    try:
        found = build_cluster_settings(
            data, "kind.yaml", Options(name="a", runtime=runtime, kubernetes_version=version)
        )
    except ConfigFileError as error:
        message = str(error)
    else:
        assert found["nodes"]
        return
    assert message.startswith("kind.yaml")
    assert not PYTHON_WORDS.search(message)
