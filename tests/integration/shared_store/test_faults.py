"""Two processes on three real etcd members are killed and suspended. ``SEEDS=20`` tries more random histories."""

import os
import random
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from kube.cluster.ownership.control_planes import LIVENESS_KEY_PREFIX
from tests.e2e.harness import REPOSITORY
from tests.integration.shared_store import replica
from tests.integration.shared_store.replica import NODES, read_lines
from tests.store.servers import DISTRO, etcd_binary

pytestmark = pytest.mark.long

TIMEOUT_SECONDS = 180


class History:
    def __init__(self, etcd, folder, rng, stack):
        self.etcd = etcd
        self.folder = folder
        self.rng = rng
        self.stack = stack
        self.processes = {}

    def build_command(self, node, data_dir):
        return [sys.executable, "-m", replica.__name__, self.folder, node, self.etcd.url, data_dir]

    def start(self, node):
        command = self.build_command(node, self.folder / node)
        process = self.processes[node] = subprocess.Popen(command, stdin=subprocess.PIPE, cwd=REPOSITORY)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)

    def kill(self, node):
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def stop(self, node):
        process = self.processes.pop(node)
        process.stdin.close()
        assert process.wait(TIMEOUT_SECONDS) == 0

    def read(self, journal, node):
        return read_lines(self.folder / f"{journal}-{node}")

    def list_keys(self, prefix):
        etcdctl = [etcd_binary(DISTRO).with_name("etcdctl"), f"--endpoints={','.join(self.etcd.endpoints)}"]
        command = [*etcdctl, "--command-timeout=60s", "get", "--prefix", "--keys-only", prefix]
        return {key.removeprefix(prefix) for key in subprocess.check_output(command, text=True).split()}

    def wait_until(self, condition):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            assert not [line for node in NODES for line in self.read("violations", node)]
            assert all(each.poll() is None for each in self.processes.values())
            if condition():
                return
            assert time.monotonic() < deadline
            time.sleep(0.25)

    def wait_for_progress(self, *nodes):
        journals = [
            (journal, node) for journal in ("objects", "rows", "rejections", "ready") for node in nodes
        ]
        before = {each: len(self.read(*each)) for each in journals}
        self.wait_until(lambda: all(len(self.read(*each)) > before[each] + 1 for each in journals))

    def wait_for_ready_pods(self, *nodes):
        self.wait_for_progress(*nodes)
        self.wait_until(lambda: all(self.read("ready", each)[-1] == " ".join(nodes) for each in nodes))

    def require_refusal(self, node, data_dir, reason):
        command = self.build_command(node, data_dir)
        done = subprocess.run(
            command,
            input="",
            capture_output=True,
            text=True,
            cwd=REPOSITORY,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        assert reason in done.stderr

    # Faults

    def stop_replica(self, victim, survivor):
        self.stop(victim)
        self.wait_for_ready_pods(survivor)
        self.start(victim)

    def kill_replica(self, victim, survivor):
        self.kill(victim)
        self.wait_for_ready_pods(survivor)
        self.require_refusal(victim, "", "in another data directory")
        self.start(victim)

    def kill_replica_during_its_start(self, victim, _survivor):
        self.kill(victim)
        before = self.list_keys(LIVENESS_KEY_PREFIX.decode())
        self.start(victim)
        self.wait_until(lambda: self.list_keys(LIVENESS_KEY_PREFIX.decode()) - before)
        self.kill(victim)
        self.start(victim)

    def pause_replica_until_its_lease_expires(self, victim, survivor):
        self.processes[victim].send_signal(signal.SIGSTOP)
        self.wait_until(lambda: len(self.list_keys(LIVENESS_KEY_PREFIX.decode())) <= 1)
        copy = shutil.copytree(self.folder / victim, self.folder / "copy", symlinks=True)
        self.require_refusal(victim, copy, "a copy of this data directory")
        self.stop(survivor)
        self.processes[victim].send_signal(signal.SIGCONT)
        self.wait_for_progress(victim)
        self.start(survivor)

    def kill_etcd_leader(self, victim, _survivor):
        member = self.etcd.find_leader()
        member.kill()
        self.wait_for_progress(*NODES)
        self.kill(victim)
        self.start(victim)
        self.wait_for_progress(*NODES)
        member.start()

    def pause_etcd_member(self, *nodes):
        member = self.rng.choice([self.etcd.find_leader(), self.etcd.find_followers()[0]])
        member.pause()
        self.wait_for_progress(*nodes)
        member.resume()

    def kill_all_etcd_members_and_a_replica(self, victim, survivor):
        for member in self.etcd.members:
            member.kill()
        self.kill(victim)
        for member in self.etcd.members:
            member.launch()
        for member in self.etcd.members:
            member.wait()
        self.wait_for_progress(survivor)
        self.start(victim)


FAULTS = (
    History.stop_replica,
    History.kill_replica,
    History.kill_replica_during_its_start,
    History.pause_replica_until_its_lease_expires,
    History.kill_etcd_leader,
    History.pause_etcd_member,
    History.kill_all_etcd_members_and_a_replica,
)


@pytest.mark.parametrize("seed", range(int(os.environ.get("SEEDS", "1"))))
def test_no_write_is_lost_no_node_has_two_owners_and_no_invalid_object_is_admitted(
    seed, three_etcds, tmp_path
):
    rng = random.Random(seed)
    with ExitStack() as stack:
        history = History(three_etcds, tmp_path, rng, stack)
        for node in NODES:
            history.start(node)
        history.wait_for_ready_pods(*NODES)
        for fault in rng.sample(FAULTS, len(FAULTS)):
            nodes = rng.sample(NODES, 2)
            sys.stderr.write(f"{time.strftime('%X')} {fault.__name__} {nodes}\n")
            fault(history, *nodes)
            history.wait_for_ready_pods(*NODES)
        for node in NODES:
            history.stop(node)
    stored = history.list_keys("/registry/configmaps/default/")
    assert not [name for name in stored if name.startswith("bad-")]
    assert history.list_keys("/registry/validatingwebhookconfigurations/") == {"configmaps"}
    for node in NODES:
        assert set(history.read("objects", node)) <= stored
        assert not history.read("violations", node)
