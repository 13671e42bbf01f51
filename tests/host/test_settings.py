"""Each public settings class checks its values when it is constructed."""

import inspect
import math
import re
from importlib import import_module
from pathlib import Path
from typing import get_origin

import msgspec
import pytest

from kube import Cluster, ConfigurationError, Etcd3Config, KubeletConfig, TracingOptions
from kube.api.types.core_v1 import Pod, Taint
from kube.apimachinery import serializer
from kube.base.arguments import list_union_members
from kube.base.cache import clear_memoized_caches
from kube.kubelet.node.eviction import SignalObservation, find_starved_resources
from kube.simulation import NodeGroup

SIGNATURES = Path(__file__).parents[1] / "docs/public_signatures.txt"
REQUIRED = {
    "Backoff": {"initial": 1, "cap": 2},
    "Etcd3Config": {"endpoints": ("127.0.0.1:1",)},
    "Exponential": {"mean": 1},
    "ExtraMount": {"node_path": "/a", "host_path": "/b"},
    "ImageRule": {"image": "a", "command": "true"},
    "ImageScript": {"image": "a"},
    "KubeletConfig": {"node_name": "a"},
    "LogNormal": {"median": 1, "sigma": 1},
    "NodeFailure": {"at": 1},
    "Normal": {"mean": 1, "deviation": 1},
    "Phase": {"value": 1},
    "PrinterColumn": {"name": "a", "json_path": ".a"},
    "RequestHeader": {"client_ca": b""},
    "RuntimeHandler": {"name": "a"},
    "Uniform": {"low": 1, "high": 2},
    "Watch": {"kind": Pod},
    "Weighted": {"weights": {1: 1}},
}
NOT_SETTINGS = {
    "base classes": "CustomResource Distribution Model",
    "parsed from files": "Connection Kubeconfig SchedulerConfiguration",
    "checked by the call that takes them": "Compare DeleteRange Patch Put Range Result Status Txn",
    "results and messages": """AutoscalerAtMaximum Availability AvailabilityGap BenchmarkResult
        BenchmarkRow Cause ControlPlaneLoss CycleState DeleteRangeResult Difference DifferenceKey DrainImpact
        Environment Event ExpectationResult Explanation Finding GapCause KeyValue LeaseGrant LeaseStatus LedgerEntry
        Load LoggedRequest NodeExplanation NodeRow ObjectList OptimisticResult Outage Outcome PodAnswer PodInfo
        PodStatusGroup Progress PutResult RangeResult Resource ResourceShortage ScenarioResult SchedulingDecision
        ShakeResult StepResult StoreStatus TxnResult WaitTimes WatchBatch WatchEvent WhyAnswer WhyFinding
        WorkloadAnswer WorkloadResult Added Deleted Modified Synced Terminated Health HealthCheck""",
}
ACCEPTED = {
    "the start refuses it": """ClusterConfig.replicas=negative ClusterConfig.manifests
        TracingOptions.sampling_rate_per_million=negative""",
    "any value is a seed": "ClusterConfig.seed ClusterScript.seed Script.seed",
    "any value is shown as text": "Script.create_error Script.logs Script.termination_message",
    "only the Script or the manager that takes it knows the valid values": "Phase.value Phase.to Watch.kind",
}


def list_settings_classes():
    others = " ".join(NOT_SETTINGS.values()).split()
    for package in set(
        re.findall(r"^class (\S+)\.\w+\(", SIGNATURES.read_text(encoding="utf-8"), re.MULTILINE)
    ):
        for name in set(import_module(package).__all__).difference(others):
            cls = getattr(import_module(package), name)
            if inspect.isclass(cls) and issubclass(cls, msgspec.Struct):
                yield name, cls


def list_mistakes(annotation):
    forms = [get_origin(each) or each for each in list_union_members(annotation)]
    yield "object", object()
    if {int, float}.intersection(forms):
        yield from (("nan", math.nan), ("negative", -2))
    if str not in forms and {int, float, bool, tuple}.intersection(forms):
        yield "text", "many"


@pytest.fixture(autouse=True)
def forget_earlier_warnings():
    clear_memoized_caches()


def test_each_field_of_each_exported_class_names_a_mistake(caplog):
    def normalize(text):
        return re.sub("[-_]", "", text).lower()

    unnoticed, classes = [], dict(list_settings_classes())
    accepted = " ".join(ACCEPTED.values()).split()
    assert {*REQUIRED, "ClusterConfig", "Supervision"} <= classes.keys()
    for name, cls in sorted(classes.items()):
        valid = REQUIRED.get(name, {})
        cls(**valid)
        parameters = inspect.signature(cls).parameters
        for field, in_file in zip(cls.__struct_fields__, cls.__struct_encode_fields__, strict=True):
            for kind, value in list_mistakes(parameters[field].annotation):
                caplog.clear()
                try:
                    if getattr(cls(**valid | {field: value}), field) == (value,):
                        continue
                    said = " ".join(caplog.messages)
                except (TypeError, ValueError) as error:
                    said = str(error)
                is_named = normalize(field) in normalize(said) or f"{in_file}:" in said
                if not is_named and {f"{name}.{field}", f"{name}.{field}={kind}"}.isdisjoint(accepted):
                    unnoticed.append(f"{name}.{field}={kind}: {said}")
    assert not unnoticed, "\n".join(unnoticed)


@pytest.mark.parametrize(
    ("settings", "warning"),
    [
        ({"eviction_hard": {"memory.available": "100MB"}}, "memory.available keeps its default"),
        ({"eviction_hard": {"nodefs.available": "150%"}}, "'150%' is not a threshold"),
        ({"eviction_hard": {"nodefs.available": "-1%"}}, "never below"),
        ({"eviction_hard": {"memory.availble": "1Gi"}}, "did you mean memory.available?"),
        ({"capacity": {"cpus": "4"}}, "did you mean cpu?"),
        ({"reserved": {"a.io/gpu": "1"}}, "the node has no a.io/gpu"),
        ({"taints": (Taint(key="a", effect="NoSchedul"),)}, "did you mean NoSchedule?"),
        ({"cluster_dns": ("10.0.0",)}, "cluster_dns"),
        ({"external_ip": "10.0.0"}, "external_ip"),
        ({"cluster_domain": "my cluster"}, "cluster_domain"),
        ({"allowed_unsafe_sysctls": ("net.*,kernel.*",)}, "allowed_unsafe_sysctls"),
    ],
)
def test_a_stored_node_with_an_unusable_value_loads_with_one_warning(settings, warning, caplog):
    for name in "ab":
        config = KubeletConfig(node_name=name, **settings)
        assert serializer.decode(KubeletConfig, serializer.encode(config)) == config
    (message,) = caplog.messages
    assert warning in message


@pytest.mark.parametrize(
    ("threshold", "limits"), [("100%", []), ("0%", []), ("100MB", [100]), ("50%", [500])]
)
def test_a_threshold_of_100_percent_is_off_and_an_invalid_one_keeps_the_default(threshold, limits):
    starved = find_starved_resources(
        {"nodefs.available": SignalObservation(1, 1000)}, {"nodefs.available": threshold}
    )
    assert [each.threshold for each in starved] == limits


def test_one_zone_may_be_a_string_and_an_amount_a_number(caplog):
    assert NodeGroup(zones="east").zones == ("east",)
    assert NodeGroup(zones=["a", "b"], capacity={"a.io/gpu": 2}, reserved={"a.io/gpu": 1}).zones == ["a", "b"]
    assert not caplog.messages


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"replicas": -2}, "1, 3 or 5"),
        ({"manifests": object()}, "object"),
        ({"tracing": TracingOptions(sampling_rate_per_million=-2)}, "samplingRatePerMillion"),
    ],
)
async def test_the_start_refuses_what_the_constructors_leave_to_it(settings, message):
    with pytest.raises((TypeError, ValueError, ConfigurationError), match=message):
        await Cluster(nodes=0, controllers=(), scheduler=False, **settings).start()


async def test_values_that_failed_late_are_refused_at_once():
    with pytest.raises(ValueError, match="at least one HOST:PORT"):
        Etcd3Config(endpoints=())
    node = KubeletConfig(node_name="a", taints=(Taint(key="a", effect="NoSchedul"),))
    with pytest.raises(ValueError, match="did you mean NoSchedule"):
        await Cluster(nodes=[node], controllers=(), scheduler=False).start()
