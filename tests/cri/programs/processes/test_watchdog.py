import sys

from kube import Cluster, ImageRule
from kube.cri.programs.processes import watchdog_script
from tests.cri.programs.workloads import build_pod
from tests.leftovers import leaving_nothing
from tests.store.waiting import until

RECORD_INPUT = """
import sys
with open(__file__ + ".log", "ab", buffering=0) as log:
    log.writelines(sys.stdin.buffer)
"""


async def test_the_watchdog_forgets_a_process_that_has_ended_because_its_id_may_be_reused(
    tmp_path, monkeypatch
):
    def list_pids(sign):
        return [word[1:] for word in log.read_text().split() if word.startswith(sign)]

    script, log = tmp_path / "watchdog_script.py", tmp_path / "watchdog_script.py.log"
    script.write_text(RECORD_INPUT)
    log.touch()
    monkeypatch.setattr(watchdog_script, "__file__", str(script))
    rule = ImageRule(image="web", command=[sys.executable, "-V"])
    async with leaving_nothing(), Cluster(programs=[rule]) as cluster:
        for name in ("first", "second"):
            await cluster.client.create(build_pod(name, spec={"restartPolicy": "Never"}))
            await cluster.client.wait_for("pod", name, "Succeeded")
        await until(lambda: len(list_pids("+")) == 2, pause=0.01)
        assert list_pids("-")[:1] == list_pids("+")[:1]
