"""Each field of kind's configuration is honoured, reported or refused by name."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.apimachinery.config_files import ConfigFileError
from kube.cli.errors import CommandError
from kube.cli.kind.nodes import CONTROL_PLANE
from kube.cli.kind.settings import Options, build_cluster_settings

POLICY = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}"


def translate(text: str, runtime: str = "oci", **options: Any) -> dict[str, Any]:
    data = f"kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n{text}".encode()
    return build_cluster_settings(data, "kind.yaml", Options(name="a", runtime=runtime, **options))


def patches(*texts: str) -> str:
    return f"kubeadmConfigPatches: {json.dumps([f'{{{each}}}' for each in texts])}"


def api_flags(flags: str) -> str:
    return patches(f"kind: ClusterConfiguration, apiServer: {{extraArgs: {flags}}}")


def json_patch(operation: str, version: str = "v1beta4") -> str:
    patch = {
        "group": "kubeadm.k8s.io",
        "version": version,
        "kind": "ClusterConfiguration",
        "patch": f"[{operation}]",
    }
    return f"kubeadmConfigPatchesJSON6902: [{json.dumps(patch)}]"


def list_taints(text: str) -> list[list[str]]:
    return [[f"{each.key}:{each.effect}" for each in node.taints] for node in translate(text)["nodes"]]


def test_a_single_node_runs_pods(capsys: pytest.CaptureFixture[str]) -> None:
    (node,) = translate("featureGates: {NodeSwap: true}\nnodes: [{image: 'kindest/node:v1.37.1'}]")["nodes"]
    assert (node.node_name, node.labels, node.taints) == ("a-control-plane", {CONTROL_PLANE: ""}, ())
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("flags", ["{node-labels: 'a=b,c=d'}", "[{name: node-labels, value: 'a=b,c=d'}]"])
def test_a_patch_replaces_the_labels_of_the_node(flags: str) -> None:
    patch = f"{{kind: JoinConfiguration, nodeRegistration: {{kubeletExtraArgs: {flags}}}}}"
    text = f'kubeadmConfigPatches: ["{patch}"]\nnodes: [{{}}, {{role: worker, labels: {{e: 1}}}}]'
    first, worker = translate(text)["nodes"]
    assert "a" not in first.labels
    assert worker.labels == {"a": "b", "c": "d"}


def test_the_taints_of_a_patch_replace_that_of_the_control_plane() -> None:
    nodes = "\nnodes: [{}, {role: worker}]"
    assert list_taints(nodes) == [[f"{CONTROL_PLANE}:NoSchedule"], []]
    assert list_taints(patches("kind: InitConfiguration, nodeRegistration: {taints: []}") + nodes) == [[], []]
    join = patches("kind: JoinConfiguration, nodeRegistration: {taints: [{key: a, effect: NoExecute}]}")
    assert list_taints(join + nodes)[1] == ["a:NoExecute"]


def test_all_kubelets_get_the_first_nodes_configuration_and_their_own_flags() -> None:
    flag = patches("kind: JoinConfiguration, nodeRegistration: {kubeletExtraArgs: {max-pods: '7'}}")
    first, unread = (patches(f"kind: KubeletConfiguration, maxPods: {count}") for count in (200, 9))
    found = translate(f"nodes: [{{{first}}}, {{role: worker, {unread}}}, {{role: worker, {flag}}}]")
    assert [node.capacity["pods"] for node in found["nodes"]] == ["200", "200", "7"]


@pytest.mark.parametrize(
    ("text", "version"),
    [
        (api_flags("{event-ttl: 5s}"), "1.37"),
        (api_flags("[{name: event-ttl, value: 5s}]"), "1.37"),
        (json_patch("{op: add, path: /apiServer/extraArgs/-, value: {name: event-ttl, value: 5s}}"), "1.36"),
        (json_patch("{op: add, path: /apiServer/extraArgs/event-ttl, value: 5s}", "v1beta3"), "1.35"),
        ('kubeadmConfigPatches: ["kind: InitConfiguration\\n---\\nkind: ClusterConfiguration\\napiServer: {extraArgs: {event-ttl: 5s}}"]', "1.33"),
    ],
)  # fmt: skip
def test_every_form_of_a_patch_sets_a_flag(text: str, version: str) -> None:
    assert translate(text, kubernetes_version=version)["tuning"].event_ttl == 5


def test_the_zero_values_that_go_writes_count_as_unset() -> None:
    kubelet = "kind: KubeletConfiguration, cpuManagerReconcilePeriod: 0s, containerRuntimeEndpoint: ''"
    proxy = "kind: KubeProxyConfiguration, bindAddressHardFail: false, portRange: '', logging: {verbosity: 0}"
    assert len(translate(f"nodes: [{{role: ''}}]\n{patches(kubelet, proxy)}")["nodes"]) == 1
    with pytest.raises(ConfigFileError, match="resolvConf"):
        translate(patches("kind: KubeletConfiguration, resolvConf: ''"))


def test_a_later_patch_can_remove_a_field() -> None:
    text = patches(*(f"kind: KubeletConfiguration, cpuManagerPolicy: {each}" for each in ("static", "null")))
    assert len(translate(text)["nodes"]) == 1


def test_node_restriction_is_on_unless_a_patch_replaces_the_plugins() -> None:
    assert not translate("")["disable_admission_plugins"]
    found = translate(api_flags("{enable-admission-plugins: OwnerReferencesPermissionEnforcement}"))
    assert found["disable_admission_plugins"] == {"NodeRestriction"}


def test_a_flag_reads_a_file_only_through_the_nodes_mounts(tmp_path: Path) -> None:
    (policy := tmp_path / "policy.yaml").write_text(POLICY)
    with pytest.raises(ConfigFileError, match="add it to the node's extraMounts"):
        translate(api_flags(f"{{audit-policy-file: {policy}}}"))
    flags = api_flags("{audit-policy-file: /a/policy.yaml, audit-log-path: /a/log}")
    found = translate(f"{flags}\nnodes: [{{extraMounts: [{{hostPath: {tmp_path}, containerPath: /a}}]}}]")
    assert found["audit"].log.path == str(tmp_path / "log")


def test_real_nodes_get_the_mirrors_of_containerd() -> None:
    patch = '[plugins."io.containerd.grpc.v1.cri".registry.mirrors."docker.io"]\nendpoint = ["http://a:5000"]'
    assert translate(f"containerdConfigPatches: [{json.dumps(patch)}]")["registry_mirrors"] == {
        "docker.io": ["http://a:5000"]
    }


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("nodes: [{role: worker}]", "nodes"),
        ("nodes: [{rol: worker}]", "nodes[0].rol"),
        ("nodes: [{kubeadmConfigPatches: ['a: [']}]", "nodes[0].kubeadmConfigPatches[0]"),
        ("nodes: [{kubeadmConfigPatchesJSON6902: [{}]}]", "nodes[0].kubeadmConfigPatchesJSON6902[0]"),
        (json_patch("{op: replace, path: /a/b, value: 1}"), "kubeadmConfigPatchesJSON6902[0]"),
        (patches("kind: KubeletConfiguration, maxPods: many"), "KubeletConfiguration.maxPods"),
        ("featureGates: {WatchLists: true}", "featureGates"),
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
        ("containerdConfigPatches: [a]", "containerdConfigPatches[0]"),
        ("containerdConfigPatchesJSON6902: [a]", "containerdConfigPatchesJSON6902"),
        ("networking: {disableDefaultCNI: true}", "networking.disableDefaultCNI"),
        ("networking: {dnsSearch: [a]}", "networking.dnsSearch"),
        ("networking: {ipFamily: ipv6}", "networking.ipFamily"),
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
    ("text", "name"),
    [
        (api_flags("{enable-admission-plugins: AlwaysPullImages}"), "AlwaysPullImages"),
        (api_flags("{admission-control-config-file: /a}"), "admission-control-config-file"),
        (api_flags("{secure-port: '1'}"), "secure-port"),
        (patches("kind: KubeletConfiguration, cpuManagerPolicy: static"), "cpuManagerPolicy"),
        (patches("kind: ClusterConfiguration, networking: {dnsDomain: a.b}"), "dnsDomain"),
        (patches("kind: InitConfiguration, skipPhases: [addon/coredns]"), "skipPhases"),
        (patches("kind: InitConfiguration, nodeRegistration: {kubeletExtraArgs: {cloud-provider: external}}"), "cloud-provider"),
        ("containerdConfigPatches: ['plugins.cri.containerd.default_runtime_name = \"a\"']", "default_runtime_name"),
    ],
)  # fmt: skip
def test_a_setting_that_would_change_a_test_is_refused_by_name(text: str, name: str) -> None:
    with pytest.raises(ConfigFileError, match=rf"^kind\.yaml:3: \w+Patches\[0\]: .*{name}"):
        translate(text)


@pytest.mark.parametrize(
    ("text", "runtime", "warning"),
    [
        (api_flags("{v: '3'}"), "oci", "apiServer.extraArgs.v has no effect"),
        (api_flags("{watch-cache: 'false'}"), "oci", "--watch-cache has no effect"),
        (
            patches("kind: ClusterConfiguration, etcd: {local: {dataDir: /a}}"),
            "oci",
            "etcd.local.dataDir has no effect",
        ),
        (
            patches("kind: InitConfiguration, apiVersion: kubeadm.k8s.io/v1beta3, a: b"),
            "oci",
            "[0] is skipped",
        ),
        (
            patches("kind: KubeletConfiguration, featureGates: {EventedPLEG: true}"),
            "oci",
            "EventedPLEG has no effect",
        ),
        (
            "containerdConfigPatches: ['plugins.cri.registry.config_path = \"/a\"']",
            "oci",
            "config_path has no effect",
        ),
        ("networking: {ipFamily: dual}", "oci", "Services have IPv4 only"),
        ("networking: {disableDefaultCNI: true}", "simulated", "disableDefaultCNI has no effect"),
        ("nodes: [{}, {}]", "oci", "share one API server"),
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
        ("runtimeConfig: {a/v1alpha1: true}", "oci", "runtime-config: a/v1alpha1 does not exist"),
    ],
)
def test_harmless_fields_are_reported(
    text: str, runtime: str, warning: str, capsys: pytest.CaptureFixture[str]
) -> None:
    translate(text, runtime)
    assert warning in capsys.readouterr().err


@pytest.mark.parametrize(
    "images", [["node:v1.29.14"], ["node:v1.99.0"], ["my-node:latest"], ["node:v1.34.0", "node:v1.33.0"]]
)
def test_an_image_of_another_version_is_refused_unless_a_version_is_chosen(
    images: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    text = f"nodes: {json.dumps([{'image': each} for each in images])}"
    with pytest.raises(CommandError, match=f"{images[-1]} is not available.*--kubernetes-version"):
        translate(text)
    assert translate(text, kubernetes_version="1.35")["kubernetes_version"] == "1.35"
    assert f"{images[-1]} has no effect" in capsys.readouterr().err


def test_a_gate_that_only_the_images_version_has_is_reported(capsys: pytest.CaptureFixture[str]) -> None:
    text = "featureGates: {EphemeralContainers: true}\nnodes: [{image: 'kindest/node:v1.24.1'}]"
    translate(text, kubernetes_version="1.37")
    assert "EphemeralContainers has no effect" in capsys.readouterr().err


@pytest.mark.parametrize(
    "text",
    [
        "featureGates: {PodDeletionCost: false}",
        patches("kind: KubeletConfiguration, featureGates: {QOSReserved: true}"),
        patches(
            "kind: ClusterConfiguration, controllerManager: {extraArgs: {feature-gates: PodDeletionCost=false}}"
        ),
    ],
)
def test_a_gate_that_no_component_follows_is_refused(text: str) -> None:
    with pytest.raises(ConfigFileError, match=r"(PodDeletionCost|QOSReserved) can't be"):
        translate(text)


def test_the_image_decides_the_version_and_its_gates() -> None:
    found = translate("featureGates: {WatchList: true}\nnodes: [{image: 'kindest/node:v1.33.1@sha256:0'}]")
    assert (found["kubernetes_version"], found["feature_gates"]) == ("1.33", {"WatchList": True})


def test_the_options_of_kube_kind_override_the_file() -> None:
    text = "featureGates: {WatchList: true}\nnodes: [{image: 'kindest/node:v1.33.1'}]"
    found = translate(text, kubernetes_version="1.35", feature_gates={"WatchList": False})
    assert (found["kubernetes_version"], found["feature_gates"]) == ("1.35", {"WatchList": False})


def test_the_patches_of_a_node_come_after_those_of_the_cluster() -> None:
    cluster, node = (patches(f"kind: KubeletConfiguration, maxPods: {count}") for count in (7, 9))
    assert translate(f"{cluster}\nnodes: [{{{node}}}]")["nodes"][0].capacity["pods"] == "9"


@pytest.mark.parametrize(
    ("version", "flags", "label"),
    [
        ("null", "[{name: node-labels, value: a=a}, {name: node-labels, value: b=b}]", "b"),
        ("kubeadm.k8s.io/v1beta4", "{node-labels: b=b}", "own"),
        ("null", "null", "own"),
    ],
    ids=["the last one wins", "mapping in v1beta4", "empty section"],
)
def test_flags_are_merged_as_kind_does(version: str, flags: str, label: str) -> None:
    patch = patches(
        f"apiVersion: {version}, kind: JoinConfiguration, nodeRegistration: {{kubeletExtraArgs: {flags}}}"
    )
    assert list(
        translate(f"{patch}\nnodes: [{{}}, {{role: worker, labels: {{own: x}}}}]")["nodes"][1].labels
    ) == [label]


@pytest.mark.parametrize(
    "text",
    [
        api_flags("{service-account-signing-key-file: /etc/kubernetes/pki/sa.key}"),
        patches("kind: KubeletConfiguration, runtimeRequestTimeout: 45s"),
        "kubeadmConfigPatchesJSON6902: [{group: kubeproxy.config.k8s.io, version: v1alpha1, kind: KubeProxyConfiguration, patch: '[{op: replace, path: /iptables/minSyncPeriod, value: 0s}]'}]",
    ],
    ids=["key of kubeadm", "timeout", "field of the template"],
)
def test_a_harmless_patch_changes_no_setting(text: str) -> None:
    assert translate(text) == translate("")
