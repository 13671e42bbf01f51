"""What a joined node does with the pods and volumes of its earlier run."""

from contextlib import AsyncExitStack
from types import SimpleNamespace

import pytest

from kube import KubeletConfig
from kube.actors.runtime.system import ActorSystem
from kube.cluster.nodes.standalone import start_node
from kube.cluster.ownership.node_owner import OWNER, describe_owner
from kube.cri.programs.directories import VOLUMES_DIR_NAME
from kube.cri.programs.rule_syntax import build_rules
from tests.cluster.harness import build_node, build_running_pod, create_api, list_writes
from tests.cri.programs.workloads import idle

RULES = build_rules({"web": idle})
CLAIM = {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}
STARTED = build_running_pod("pod", "n", spec=CLAIM, startTime="2026-01-01T00:00:00Z")


class PreparedError(Exception):
    """Ends the start before the kubelet and its runtime are created."""


@pytest.fixture
def prepare(monkeypatch):
    """Returns whether the node would remove the files of deleted volumes."""

    def stop(*_, **__):
        raise PreparedError

    async def read_version(_):
        return b'{"gitVersion": "v1.37.0"}'

    async def run(api, runtime="", registered=None, **options):
        transport = api.transport()
        transport.get_raw = read_version
        transport.connection = SimpleNamespace(server="", ca=b"")
        config = KubeletConfig(node_name="n", node_ip="127.0.0.1", runtime=runtime)
        async with AsyncExitStack() as stack, ActorSystem() as system:
            with pytest.raises(PreparedError):
                await start_node(system, transport, stack, config, 0, **options)
            if registered:
                api.put(registered)
            return system.lookup("/program-volume-reclaimer") is not None

    monkeypatch.setattr("kube.cluster.nodes.standalone.assemble_nodes", stop)
    return run


@pytest.mark.parametrize(
    ("pod", "options", "warns"),
    [
        (STARTED, {"rules": RULES}, True),
        (STARTED, {"runtime": "process"}, True),
        (STARTED, {}, False),
        (STARTED, {"rules": RULES, "folder": None}, False),
        (build_running_pod("pod", "n", spec=CLAIM), {"rules": RULES}, False),
    ],
)
async def test_an_empty_directory_warns_if_a_pod_may_have_written_files(
    prepare, pod, options, warns, tmp_path, caplog
):
    assert not await prepare(create_api(pod)[0], **{"folder": tmp_path} | options)
    assert ("has no files for" in caplog.text) == warns


@pytest.mark.parametrize("runtime", ["simulated", "process"])
async def test_lasting_containers_and_their_volumes_are_left_to_their_runtime(
    prepare, runtime, tmp_path, caplog
):
    is_simulated = runtime == "simulated"
    (tmp_path / VOLUMES_DIR_NAME).mkdir()
    node = build_node("n", {OWNER: describe_owner(tmp_path)})
    api, _ = create_api(node, STARTED)
    assert (
        await prepare(api, runtime, node, rules=RULES, folder=tmp_path, lasting=not is_simulated)
        == is_simulated
    )
    assert ("update pod/status" in list_writes(api)) == is_simulated
    assert "has no files" not in caplog.text
