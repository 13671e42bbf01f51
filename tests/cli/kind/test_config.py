"""Each field of kind's configuration is honoured, reported or refused by name."""

import sys
from typing import Any

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.apimachinery.config_files import ConfigFileError
from kube.cli.kind.config import CONTROL_PLANE, build_cluster_settings, read


def translate(text: str, runtime: str = "oci") -> dict[str, Any]:
    data = f"kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n{text}".encode()
    return build_cluster_settings(read(data, "kind.yaml"), "a", "", runtime)


def test_a_single_node_runs_pods(capsys: pytest.CaptureFixture[str]) -> None:
    (node,) = translate("featureGates: {NodeSwap: true}\nnodes: [{image: 'kindest/node:v1.37.1'}]")["nodes"]
    assert (node["node_name"], node["labels"], node["taints"]) == ("a-control-plane", {CONTROL_PLANE: ""}, [])
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("flags", ["{node-labels: 'a=b,c=d'}", "[{name: node-labels, value: 'a=b,c=d'}]"])
def test_labels_come_from_the_node_and_its_patches(flags: str) -> None:
    patch = f"{{kind: JoinConfiguration, nodeRegistration: {{kubeletExtraArgs: {flags}}}}}"
    text = f'kubeadmConfigPatches: ["{patch}"]\nnodes: [{{}}, {{role: worker, labels: {{e: 1}}}}]'
    first, worker = translate(text)["nodes"]
    assert "a" not in first["labels"]
    assert first["taints"] == [{"key": CONTROL_PLANE, "effect": "NoSchedule"}]
    assert (worker["labels"], worker["taints"]) == ({"a": "b", "c": "d", "e": "1"}, [])


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("nodes: [{role: worker}]", "nodes"),
        ("nodes: [{rol: worker}]", "nodes[0].rol"),
        (
            "nodes: [{kubeadmConfigPatches: ['kind: ClusterConfiguration']}]",
            "nodes[0].kubeadmConfigPatches[0]",
        ),
        ("nodes: [{kubeadmConfigPatchesJSON6902: [{}]}]", "nodes[0].kubeadmConfigPatchesJSON6902"),
        ("nodes: [{extraPortMappings: [{containerPort: 1, protocol: SCTP}]}]", "protocol"),
        ("nodes: [{extraPortMappings: [{containerPort: 1, listenAddress: '::1'}]}]", "listenAddress"),
        (
            "nodes: [{extraMounts: [{hostPath: a, containerPath: /a, propagation: Bidirectional}]}]",
            "propagation",
        ),
        (
            "nodes: [{extraMounts: [{hostPath: a, containerPath: /a, selinuxRelabel: true}]}]",
            "selinuxRelabel",
        ),
        ("nodes: [{extraMounts: [{hostPath: /run/a, containerPath: /a}]}]", "hostPath"),
        ("containerdConfigPatches: [a]", "containerdConfigPatches"),
        ("containerdConfigPatchesJSON6902: [a]", "containerdConfigPatchesJSON6902"),
        ("networking: {disableDefaultCNI: true}", "networking.disableDefaultCNI"),
        ("networking: {dnsSearch: [a]}", "networking.dnsSearch"),
        ("networking: {ipFamily: dual}", "networking.ipFamily"),
        ("networking: {kubeProxyMode: none}", "networking.kubeProxyMode"),
        ("networking: {podSubnet: 10.1.0.0/25}", "networking.podSubnet"),
        ("networking: {podSubnet: 172.30.0.0/16}", "networking.podSubnet"),
        ("networking: {serviceSubnet: 10.244.0.0/24}", "networking.serviceSubnet"),
        ("networking: {serviceSubnet: 'fd00::/112'}", "networking.serviceSubnet"),
    ],
)
def test_refusals_name_the_line_and_the_field(text: str, field: str) -> None:
    with pytest.raises(ConfigFileError, match=r"^kind\.yaml:3: ") as raised:
        translate(text)
    assert f"{field}: " in str(raised.value)


@pytest.mark.parametrize(
    ("text", "runtime", "warning"),
    [
        ("nodes: [{}, {}]", "oci", "share one API server"),
        ("nodes: [{image: 'kindest/node:v1.3.7'}]", "oci", "v1.3.7 has no effect"),
        (
            "nodes: [{extraPortMappings: [{containerPort: 1, listenAddress: 0.0.0.0}]}]",
            "oci",
            "listenAddress",
        ),
        ("nodes: [{extraPortMappings: [{containerPort: 1}]}]", "simulated", "extraPortMappings"),
        (
            "nodes: [{extraMounts: [{hostPath: a, containerPath: /var/lib/kubelet/a}]}]",
            "oci",
            "does not configure",
        ),
        ("networking: {kubeProxyMode: ipvs}", "oci", "kubeProxyMode"),
        ("runtimeConfig: {a/v1alpha1: true}", "oci", "runtimeConfig: a/v1alpha1"),
    ],
)
def test_harmless_fields_are_reported(
    text: str, runtime: str, warning: str, capsys: pytest.CaptureFixture[str]
) -> None:
    translate(text, runtime)
    assert warning in capsys.readouterr().err


def test_the_image_decides_the_version_and_its_gates() -> None:
    found = translate("featureGates: {WatchList: true}\nnodes: [{image: 'kindest/node:v1.33.1@sha256:0'}]")
    assert (found["kubernetes_version"], found["feature_gates"]) == ("1.33", {"WatchList": True})
