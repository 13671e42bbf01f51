"""A node that lacks one of the cluster's programs runs nothing in its place."""

from contextlib import AsyncExitStack

import msgspec
import pytest

from kube import ApiError, Cluster, ImageRule
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Pod
from kube.api.types.node_v1 import RuntimeClass
from kube.client.http.transport import HTTPTransport
from kube.cluster.nodes.standalone import start_node
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.kubelet.config import KubeletConfig
from kube.kubelet.programs.records import ProgramRecords
from tests.apiserver.conftest import store as store  # noqa: PLC0414  # a fixture
from tests.cri.programs.workloads import build_pod, idle, wait_for_reason

PROGRAMS = {"web": idle}
LISTEN = ("127.0.0.1", 0)


async def test_a_pod_waits_after_a_restart_until_its_program_is_dropped_on_purpose(
    tmp_path, caplog, monkeypatch
):
    monkeypatch.setattr("kube.kubelet.pods.container_start.RETRY_SECONDS", 0.1)
    pods = [build_pod(image="web:1", imagePullPolicy="Never"), build_pod("other", image="other")]
    async with Cluster(data_dir=tmp_path, programs=PROGRAMS, manifests=pods) as cluster:
        await cluster.client.wait_for("pod/web")
    assert "other programs" not in caplog.text
    async with Cluster(data_dir=tmp_path) as cluster:
        assert "other programs" in caplog.text
        await cluster.client.wait_for("pod/other")
        message = await wait_for_reason(cluster.client, "MissingProgram")
        await cluster.client.delete(*message.partition("kubectl delete ")[2].split())
        await cluster.client.wait_for("pod/web")


async def test_programs_stay_required_after_a_restart(tmp_path):
    async with Cluster(data_dir=tmp_path, programs=PROGRAMS, require_programs=True):
        pass
    pods = [build_pod(), build_pod("typo", image="wbe")]
    async with Cluster(data_dir=tmp_path, programs=PROGRAMS, manifests=pods) as cluster:
        await cluster.client.wait_for("pod/web")
        assert "programs-required" in await wait_for_reason(cluster.client, "MissingProgram", "typo")


async def test_a_running_control_plane_learns_of_the_programs_of_a_later_one(store):
    async with (
        Cluster(store=store) as first,
        Cluster(store=store, nodes=0, programs=PROGRAMS, manifests=build_pod()),
    ):
        assert '"web" needs a program' in await wait_for_reason(first.client, "MissingProgram")


async def test_a_joined_node_does_not_simulate_a_program():
    async with Cluster(nodes=0, listen=LISTEN, programs=PROGRAMS) as cluster, AsyncExitStack() as stack:
        transport = HTTPTransport(cluster.kubeconfig().connection())
        stack.push_async_callback(transport.aclose)
        async with ActorSystem() as system:
            await start_node(system, transport, stack, KubeletConfig(node_name="far"), 0)
            await cluster.client.apply(build_pod(spec={"nodeName": "far"}))
            assert "To simulate the image" in await wait_for_reason(cluster.client, "MissingProgram")


async def test_a_real_node_refuses_only_the_images_of_programs():
    explain = ProgramRecords(()).explain_missing_program
    async with Cluster(nodes=0, listen=LISTEN, programs=PROGRAMS, require_programs=True) as cluster:
        client = cluster.reader
        assert "To pull the image" in await explain(client, "web", is_simulated=False)
        assert not await explain(client, "other", is_simulated=False)


async def test_only_a_real_node_starts_containers_while_the_records_are_unreadable():
    explain = ProgramRecords(()).explain_missing_program
    async with Cluster(nodes=0) as cluster:
        client = cluster.reader
    assert not await explain(client, "web", is_simulated=False)
    with pytest.raises(ApiError):
        await explain(client, "web", is_simulated=True)


async def test_the_copy_of_a_snapshot_simulates_programs_only_once_their_records_are_deleted():
    async with Cluster(listen=LISTEN, programs=PROGRAMS, require_programs=True) as cluster:
        snapshot = await cluster.snapshot()
    async with Cluster(snapshot=snapshot, manifests=build_pod()) as copy:
        await wait_for_reason(copy.client, "MissingProgram")
        await copy.client.delete_collection("runtimeclasses")
        await copy.advance("10s")
        await copy.client.wait_for("pod/web")


@pytest.mark.long
async def test_a_record_that_a_policy_blocks_is_written_later(tmp_path, caplog):
    policy = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: deny}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [node.k8s.io], apiVersions: [v1], operations: [CREATE], resources: ["*"]}]
  validations: [{expression: "false"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: deny}
spec: {policyName: deny, validationActions: [Deny]}
"""
    async with Cluster(data_dir=tmp_path, manifests=policy):
        pass
    async with Cluster(data_dir=tmp_path, programs=PROGRAMS, require_programs=True) as cluster:
        assert "the record of the programs was not ready" in caplog.text
        await cluster.client.delete("validatingadmissionpolicybinding/deny")
        await cluster.client.wait_for("runtimeclass/programs-required", lambda _: True)


@pytest.mark.parametrize("is_of_older_release", [True, False])
async def test_records_are_inferred_from_pods_unless_the_user_deleted_them(is_of_older_release, tmp_path):
    async with Cluster(data_dir=tmp_path, programs=PROGRAMS, manifests=build_pod()) as cluster:
        await cluster.client.wait_for("pod/web")
        (record,) = await cluster.client.list("runtimeclasses")
        await cluster.client.delete(record)
        if is_of_older_release:
            await cluster.store.unguarded.delete_range(b"/kube-actors/programs-recorded")
    async with Cluster(data_dir=tmp_path) as cluster:
        if is_of_older_release:
            await wait_for_reason(cluster.client, "MissingProgram")
        else:
            await cluster.client.wait_for("pod/web")


def test_only_programs_that_have_run_and_are_missing_are_inferred():
    ids = {"lost": PROGRAM_ID_PREFIX, "kept": PROGRAM_ID_PREFIX, "simulated": "1"}
    spec = {"containers": [{"name": each, "image": each} for each in ids]}
    status = {"containerStatuses": [{"name": name, "containerID": each} for name, each in ids.items()]}
    records = ProgramRecords([ImageRule(image="kept", run=idle)])
    assert [*records.infer_from_pods([msgspec.convert({"spec": spec, "status": status}, Pod)]).values()] == [
        "lost"
    ]


async def test_a_process_records_only_its_programs_and_ignores_other_runtime_classes():
    records = ProgramRecords([ImageRule(image="web", run=idle)])
    async with Cluster(nodes=0) as cluster:
        await records.create_missing(cluster.client, (), {})
        (own,) = await cluster.client.list(RuntimeClass)
    assert records.select_foreign([own, RuntimeClass(handler="gvisor")]) == {}


async def test_a_server_without_runtime_classes_has_no_records():
    async with Cluster(nodes=0) as cluster:
        cluster.faults.fail(status=404, resource="runtimeclasses")
        assert not await ProgramRecords(()).explain_missing_program(cluster.client, "web", is_simulated=True)
