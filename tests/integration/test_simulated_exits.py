"""A simulated container never invents an exit code, and the user learns at once that it keeps running."""

import asyncio
import json
import pickle
from pathlib import Path

import pytest

import kube
from kube import Cluster, Snapshot
from kube.api.helpers.simulated_exits import NEVER_EXITS
from kube.apimachinery import serializer
from kube.apimachinery.meta.accessor import has_condition
from kube.client.interface import ApiRequest
from kube.simulation import LoopClock
from tests.cluster.harness import on_virtual_time

SIM = "sim.kube-actors.dev/"
UNKNOWN = {"name": "main", "image": "migrate", "command": ["python", "-c", "raise SystemExit(3)"]}
PLAIN = {"name": "plain", "image": "shell", "command": ["sh", "-c", "exit 0"]}


def start(**settings):
    return Cluster(clock=LoopClock(1_800_000_000), **settings)


def build_pod(name, *containers, annotations=None, **spec):
    spec = {"restartPolicy": "Never", "containers": list(containers or [UNKNOWN]), **spec}
    metadata = {"name": name, "annotations": annotations or {}, "labels": {"app": "a"}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def build_job(name, *containers, annotations=None, **spec):
    spec = {"backoffLimit": 0, "template": {"spec": build_pod(name, *containers)["spec"]}, **spec}
    metadata = {"name": name, "annotations": annotations or {}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


def build_cron_job(name):
    spec = {"schedule": "@hourly", "jobTemplate": {"spec": build_job(name)["spec"]}}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec}


async def create_and_list_warnings(cluster, tree):
    client, warnings = cluster.client, []
    kind = type(await client.create(tree, dry_run=True))
    body = serializer.decode(kind, json.dumps(tree).encode())
    await client.transport.call(
        ApiRequest(
            verb="create", resource=client.resource(kind), namespace="default", body=body, warnings=warnings
        )
    )
    return warnings


async def succeed(_pod):
    pass


@pytest.mark.parametrize(
    ("pod", "settings", "phase"),
    [
        (build_pod("a"), {}, "Running"),
        (build_pod("a", {"name": "main", "image": "migrate"}, restartPolicy="OnFailure"), {}, "Running"),
        (build_pod("a", PLAIN, UNKNOWN), {}, "Running"),
        (build_pod("a", annotations={f"{SIM}logs": "hello", f"{SIM}cpu-usage": "1"}), {}, "Running"),
        (build_pod("a", UNKNOWN, PLAIN, annotations={f"{SIM}exit-code.plain": "0"}), {}, "Running"),
        (build_pod("a"), {"simulation": {"pods": [{"image": "migrate"}]}}, "Running"),
        (build_pod("a", annotations={"helm.sh/hook": "test"}), {}, "Running"),
        (build_pod("a", annotations={"helm.sh/hook": "post-install, test"}), {}, "Running"),
        (build_pod("a", annotations={"helm.sh/hook": "pre-delete"}), {}, "Running"),
        (build_pod("a", annotations={"helm.sh/hook": "pre-delete, pre-upgrade"}), {}, "Succeeded"),
        (build_pod("a", PLAIN, initContainers=[UNKNOWN]), {}, "Succeeded"),
        (build_pod("a", annotations={f"{SIM}exit-code": "3"}), {}, "Failed"),
        (build_pod("a", annotations={f"{SIM}run-time": "1m"}), {}, "Succeeded"),
        (build_pod("a"), {"simulation": {"pods": [{"script": {"exit-code": 0}}]}}, "Succeeded"),
        (build_pod("a", UNKNOWN | {"command": []}), {"programs": {"migrate": succeed}}, "Succeeded"),
        (build_pod("a"), {"assume_success": True}, "Succeeded"),
        (build_pod("a"), {"assume_success": True, "simulation": {"strict": True}}, "Failed"),
    ],
)
@on_virtual_time
async def test_exactly_the_pods_that_keep_running_get_a_warning_and_a_condition(pod, settings, phase):
    async with start(**settings) as cluster:
        warnings = await create_and_list_warnings(cluster, pod)
        await asyncio.sleep(120)
        status = (await cluster.client.get(pod)).status
        assert status.phase == phase
        assert has_condition(status.conditions, NEVER_EXITS) is (phase == "Running")
        assert len(warnings) == (phase == "Running")


@on_virtual_time
async def test_a_pod_that_is_meant_to_run_forever_gets_no_warning():
    pods = [
        build_pod("server", restartPolicy="Always"),
        build_pod("scripted", annotations={f"{SIM}run-time": "forever"}),
        build_pod("idle", {"name": "main", "image": "registry.k8s.io/pause:3.10"}),
        build_pod("sleeper", UNKNOWN | {"command": ["sleep", "infinity"]}),
    ]
    async with start() as cluster:
        for pod in pods:
            assert await create_and_list_warnings(cluster, pod) == []
            assert not has_condition((await cluster.client.wait_for(pod)).status.conditions, NEVER_EXITS)


@on_virtual_time
async def test_jobs_and_cron_jobs_get_a_warning_with_the_remedies_unless_a_rule_ends_them():
    rules = [{"owner": owner, "script": {"exit-code": 0}} for owner in ("Job/ruled", "CronJob/ruled")]
    async with start(simulation={"pods": rules}) as cluster:
        for build in (build_job, build_cron_job):
            assert await create_and_list_warnings(cluster, build("ruled")) == []
            [warning] = await create_and_list_warnings(cluster, build("other"))
            for part in ("does not run migrate", f"{SIM}exit-code", "a program", "--assume-success"):
                assert part in warning


@on_virtual_time
async def test_a_pod_that_no_simulated_node_would_run_gets_no_warning():
    real = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "real", "labels": {"kind": "real"}},
        "status": {"nodeInfo": {"containerRuntimeVersion": "containerd://2"}},
    }
    async with start(nodes=0) as cluster:
        assert await create_and_list_warnings(cluster, build_job("a")) == []
    async with start(simulation={"nodes": [{"name": "fake", "taints": ["fake=yes:NoSchedule"]}]}) as cluster:
        await cluster.client.create(real)
        await asyncio.sleep(1)
        tolerant = {"tolerations": [{"operator": "Exists"}]}
        for index, spec in enumerate([{}, {"nodeName": "real"}, {"nodeSelector": {"kind": "real"}}]):
            pod = build_pod(f"p{index}", **spec, **(tolerant if spec else {}))
            assert await create_and_list_warnings(cluster, pod) == []
        assert len(await create_and_list_warnings(cluster, build_pod("b", **tolerant))) == 1


@on_virtual_time
async def test_the_job_of_an_install_hook_completes_and_that_of_a_test_hook_does_not():
    async with start() as cluster:
        for hook in ("pre-install", "post-upgrade"):
            job = build_job(hook, annotations={"helm.sh/hook": hook})
            assert await create_and_list_warnings(cluster, job) == []
            await cluster.client.wait_for(job, "Complete")
        job = build_job("test", annotations={"helm.sh/hook": "test"})
        assert len(await create_and_list_warnings(cluster, job)) == 1
        with pytest.raises(TimeoutError, match="never exits"):
            await cluster.client.wait_for(job, "Complete")


@pytest.mark.parametrize(
    ("tree", "condition"),
    [
        (build_job("a"), None),
        (build_job("a", PLAIN, UNKNOWN), "condition=complete"),
        (build_job("a", parallelism=2, completions=2), "Failed"),
        (build_job("a", activeDeadlineSeconds=600), "Complete"),
        (build_job("a"), "jsonpath={.status.succeeded}=1"),
        (build_pod("a"), "Succeeded"),
        (build_pod("a"), "Completed"),
        (build_pod("a"), "jsonpath={.status.phase}=Failed"),
    ],
)
@on_virtual_time
async def test_a_wait_for_the_end_raises_at_once_and_names_the_remedies(tree, condition):
    async with start() as cluster:
        await cluster.client.create(tree)
        began = cluster.client.now()
        with pytest.raises(TimeoutError, match=r"(?s)never exits.*container main exits.*assume_success=True"):
            await cluster.client.wait_for(tree, condition=condition, timeout="1h")
        assert (cluster.client.now() - began).total_seconds() < 2


@on_virtual_time
async def test_a_wait_for_many_pods_names_the_one_that_never_ends():
    async with start() as cluster:
        await cluster.client.apply([build_pod("a", annotations={f"{SIM}run-time": "5m"}), build_pod("b")])
        with pytest.raises(
            kube.WaitFailedError, match=r"^the Pod b has a simulated container that never exits"
        ):
            await cluster.client.wait_for("pods", "Succeeded", label_selector="app=a", timeout="1h")


@on_virtual_time
async def test_only_a_wait_that_ends_early_raises_the_error_that_has_the_object():
    async with start() as cluster:
        await cluster.client.apply([build_pod("a", annotations={f"{SIM}exit-code": "3"}), build_pod("b")])
        with pytest.raises(kube.WaitFailedError, match=r"^the Pod a is Failed, which is final\n") as failed:
            await cluster.client.wait_for("pod/a", "Succeeded")
        copy = pickle.loads(pickle.dumps(failed.value))
        assert (str(copy), copy.object.status.phase) == (str(failed.value), "Failed")
        with pytest.raises(TimeoutError, match=r"^timed out") as late:
            await cluster.client.wait_for("pod/b", lambda _: False)
        assert type(late.value) is TimeoutError


@pytest.mark.parametrize(
    "tree",
    [
        build_job("a", activeDeadlineSeconds=60),
        build_pod("a", activeDeadlineSeconds=60),
        build_pod("a", UNKNOWN | {"livenessProbe": {"exec": {"command": ["false"]}}}),
        build_pod(
            "a",
            UNKNOWN | {"resources": {"limits": {"memory": "1Gi"}}},
            annotations={f"{SIM}memory-usage": "1Mi for 1m, 2Gi"},
        ),
    ],
)
@on_virtual_time
async def test_a_wait_for_a_failure_goes_on_while_something_else_may_cause_it(tree):
    async with start() as cluster:
        await cluster.client.create(tree)
        await cluster.client.wait_for(tree, "Failed", timeout="5m")


@on_virtual_time
async def test_an_exit_code_that_is_added_later_ends_the_pod():
    async with start() as cluster:
        client = cluster.client
        pod = await client.wait_for(await client.create(build_pod("a")))
        assert "CommandNotRun: The pod never ends" in await client.why(pod)
        await client.patch(pod, {"metadata": {"annotations": {f"{SIM}exit-code": "3"}}})
        status = (await client.wait_for(pod, "Failed")).status
        assert status.container_statuses[0].state.terminated.exit_code == 3
        assert NEVER_EXITS not in [each.type for each in status.conditions]
        assert "CommandNotRun" not in await client.why(pod)


async def test_the_health_of_a_job_that_never_ends_is_not_checked():
    async with Cluster(manifests=[build_job("endless"), build_job("plain", PLAIN)]) as cluster:
        await cluster.advance("10s")
        statuses = {each.name: each.status for each in (await cluster.health()).checks}
        assert (statuses["Job endless"], statuses["Job plain"]) == ("not checked", "healthy")


@pytest.mark.parametrize("assume_success", [False, True])
async def test_a_copy_inherits_the_setting(assume_success, tmp_path):
    async with Cluster(assume_success=assume_success) as cluster:
        (await cluster.snapshot()).save(tmp_path / "snapshot")
    async with Cluster(snapshot=Snapshot.load(tmp_path / "snapshot")) as copy:
        await copy.client.create(build_job("a"))
        await copy.advance("10s")
        assert bool((await copy.client.get("job/a")).status.succeeded) is assume_success


async def test_the_copy_of_a_dump_assumes_success():
    async with Cluster(snapshot=Path(__file__).parents[2] / "examples/cluster-dump.yaml") as copy:
        await copy.client.create(build_job("a"))
        await copy.advance("10s")
        assert (await copy.client.get("job/a")).status.succeeded == 1


@pytest.mark.parametrize(
    ("annotations", "rules", "phase"),
    [
        ({f"{SIM}cpu-usage": "1", f"{SIM}logs": "hello"}, [], "Failed"),
        ({}, [{"script": {"cpu-usage": "1"}}], "Failed"),
        ({}, [{"containers": {"main": {"readiness-delay": "1s"}}}], "Failed"),
        ({"helm.sh/hook": "pre-install"}, [], "Failed"),
        ({f"{SIM}run-time": "forever"}, [], "Running"),
        ({}, [{"script": {"cpu-usage": "1"}}, {"image": "migrate"}], "Running"),
        ({}, [{"containers": {"main": {}}}], "Running"),
        ({}, [{"image": "migrate", "script": {"exit-code": 0}}], "Succeeded"),
    ],
)
@on_virtual_time
async def test_only_an_outcome_or_an_empty_rule_satisfies_a_strict_simulation(annotations, rules, phase):
    async with start(simulation={"strict": True, "pods": rules}) as cluster:
        pod = await cluster.client.create(build_pod("a", annotations=annotations))
        await asyncio.sleep(10)
        assert (await cluster.client.get(pod)).status.phase == phase


@on_virtual_time
@pytest.mark.parametrize(("volume", "warnings"), [({"emptyDir": {}}, 0), ({"configMap": {"name": "a"}}, 1)])
async def test_a_test_for_a_file_has_an_outcome_only_in_a_volume_that_starts_empty(volume, warnings):
    script = "if [ -f /d/b ]; then exit 1; fi"
    main = PLAIN | {"command": ["sh", "-c", script], "volumeMounts": [{"name": "d", "mountPath": "/d"}]}
    async with start(
        manifests="{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {b: c}}"
    ) as cluster:
        pod = build_pod("a", main, volumes=[{"name": "d", **volume}])
        assert len(await create_and_list_warnings(cluster, pod)) == warnings
        await asyncio.sleep(60)
        assert (await cluster.client.get("pod/a")).status.phase == ("Running" if warnings else "Succeeded")


@on_virtual_time
async def test_a_script_on_a_job_instead_of_its_template_gets_a_warning():
    async with start() as cluster:
        job = build_job("a", PLAIN, annotations={f"{SIM}exit-code": "1"})
        (warning,) = await create_and_list_warnings(cluster, job)
    assert "pod template" in warning
