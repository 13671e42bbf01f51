"""A pod's coroutine that reports what it sees. Each argument is a step: a method of ``Probe`` and its words."""

import asyncio
import json
import os
import select
import signal
import socket
import sqlite3
import sys
from contextlib import closing, suppress
from multiprocessing.shared_memory import SharedMemory
from pathlib import Path

lazy from aiohttp import web  # a third of each container's start

from kube import ForbiddenError, KubeconfigError, PodProgram


class Probe:
    def __init__(self, pod: PodProgram) -> None:
        self.pod = pod
        self.left = None
        self.shares_process = pod.launch is not None

    def note(self, what: str) -> None:
        """Adds to the order of events of all the pod's containers."""
        with self.pod.path("/journal/lines").open("a") as journal:
            journal.write(f"{what}\n")

    async def say(self, what):
        self.note(what)

    async def identity(self):
        return self.pod.name, self.pod.namespace

    async def container(self):
        return self.pod.container

    async def echo(self, *words):
        return words

    async def env(self, *names):
        return [self.pod.environment.get(name) for name in names]

    async def names(self, prefix):
        return sorted(name for name in self.pod.environment if name.startswith(prefix))

    async def process_env(self, name):
        return os.environ.get(name)

    async def own_ip(self):
        return (
            await self.pod.client.wait_for("pod", self.pod.name, "Running")
        ).status.pod_ip == self.pod.environment["IP"]

    async def read(self, path):
        return self.pod.path(path).read_text()

    async def read_variable(self, name):
        path = self.pod.environment[name]
        return Path(path).read_text(), self.pod.path(path).read_text()  # noqa: ASYNC240  # a small file

    async def write(self, path, text):
        self.pod.path(path).write_text(text)

    async def ls(self, path):
        return sorted(each.name for each in self.pod.path(path).iterdir() if not each.name.startswith(".."))

    async def mode(self, path):
        return oct(self.pod.path(path).stat().st_mode)

    async def until(self, path, text):
        while not self.pod.path(path).exists() or text not in self.pod.path(path).read_text():  # noqa: ASYNC110  # a file has no event
            await asyncio.sleep(0.05)

    async def change_config(self, name):
        await self.pod.client.patch("configmap", name, {"data": {"a": "new"}})

    async def get(self, target):
        return (await self.pod.client.get(target)).metadata.name

    async def has_ids(self, uid, gid):
        return (os.getuid(), os.geteuid(), os.getgid()) == (int(uid), int(uid), int(gid))

    async def log(self):
        self.pod.logger.debug("hidden")
        await asyncio.to_thread(self.pod.logger.getChild("part").warning, "from a %s", "thread")

    async def call(self, name, port):
        """Returns the name of the pod that answers."""
        reader, writer = await asyncio.open_connection(*await self.pod.address(name, int(port)))
        try:
            writer.write(b"GET /name HTTP/1.0\r\n\r\n")
            return (await reader.read()).rpartition(b"\n")[2].decode()
        finally:
            writer.close()

    async def call_variables(self, prefix):
        return await self.call(self.pod.environment[f"{prefix}_HOST"], self.pod.environment[f"{prefix}_PORT"])

    async def serve(self, port="8080"):
        async def handle(request):
            word = request.match_info["word"]
            if word == "hook":
                self.note("hook")
            return web.Response(text=self.pod.name, status=500 if word == "fail" else 200)

        app = web.Application()
        app.router.add_get("/{word}", handle)
        await self.pod.serve(app, int(self.pod.environment.get(port, port)))

    async def idle(self, label, cleanup_seconds="0"):
        """Runs until SIGTERM, and then takes a while to exit."""
        self.note(f"{label} runs")
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            self.note(f"{label} is terminated")
            await asyncio.sleep(float(cleanup_seconds))

    async def delete_self(self):
        await self.pod.client.wait_for("pod", self.pod.name, "Ready", timeout=300)
        await self.pod.client.delete("pod", self.pod.name)

    async def wait_ready(self):
        await self.pod.client.wait_for("pod", self.pod.name, "Ready", timeout=300)

    async def is_ready(self):
        return (await self.pod.client.get("pod", self.pod.name)).status.container_statuses[0].ready

    async def wait_unhealthy(self):
        selector = f"involvedObject.name={self.pod.name},reason=Unhealthy"
        client = self.pod.client
        while not await client.list("events", namespace=self.pod.namespace, field_selector=selector):  # noqa: ASYNC110  # simpler than a watch
            await asyncio.sleep(0.2)

    async def has_value(self, name, value):
        return self.pod.environment[name] == value

    async def sleep(self, seconds):
        await asyncio.sleep(float(seconds))

    async def create(self, name):
        Path(name).write_text("text")  # noqa: ASYNC240  # a small file

    async def create_once(self, name):
        if not self.pod.path("/journal/failed").exists():
            await self.create(name)

    async def open(self, name):
        return Path(name).read_text()  # noqa: ASYNC240  # a small file

    async def call_until_both(self, name, port):
        outcomes = set()
        for _ in range(100):
            try:
                outcomes.add(await self.call(name, port) or "failed")
            except OSError:
                outcomes.add("failed")
            if len(outcomes) == 2:
                break
        return sorted(outcomes)

    async def signal_decoy(self):
        """The signal does nothing to a process that is running."""
        os.kill(int(self.pod.environment["DECOY_PID"]), signal.SIGCONT)

    async def write_pid(self):
        self.pod.path("/journal/pid").write_text(f"{os.getpid()}.")

    async def signal_other(self):
        os.kill(int(self.pod.path("/journal/pid").read_text()[:-1]), signal.SIGCONT)

    async def read_below(self, outer, inner):
        return (self.pod.path(outer) / inner).read_text()

    async def create_table(self, path, name):
        with closing(sqlite3.connect(self.pod.path(path))) as database:
            database.execute(f"create table {name} (a)")

    async def count_tables(self, path):
        with closing(sqlite3.connect(self.pod.path(path))) as database:
            return database.execute("select count(*) from sqlite_master").fetchone()[0]

    async def create_shared_memory(self):
        with closing(SharedMemory(create=True, size=4, track=False)) as memory:
            memory.buf[:4] = b"text"
            self.note(memory.name)

    async def read_shared_memory(self):
        with closing(SharedMemory((await self.read("/journal/lines")).strip(), track=False)) as memory:
            memory.unlink()
            return bytes(memory.buf[:4]).decode()

    async def has_node_ip(self):
        return self.pod.environment["IP"] == self.pod.environment["NODE_IP"]

    async def resolves(self, name):
        if (
            not self.shares_process and "KUBE_HOOK" not in os.environ
        ):  # it must not ask the machine's name server
            return "nameserver 10.96.0.10" in await self.open("/etc/resolv.conf")
        try:
            if self.shares_process:
                name, _ = await self.pod.address(name, 80)
            await asyncio.get_running_loop().getaddrinfo(name, 80)
        except socket.gaierror:
            return False
        return True

    async def poll_input(self):
        if self.shares_process or select.select([0], [], [], 0.2)[0]:
            return input()  # noqa: ASYNC250  # it does not wait
        return "waiting"

    async def read_input(self):
        return await asyncio.to_thread(sys.stdin.read)

    async def has_terminal(self):
        return not self.shares_process and sys.stdout.isatty()

    async def is_reserved(self, name):
        claim = await self.pod.client.get("resourceclaim", name)
        return [each.name for each in claim.status.reserved_for] == [self.pod.name]

    async def leave_task(self):
        async def work():
            await asyncio.sleep(0.5)
            self.note("late")

        self.left = asyncio.create_task(work())
        self.note("left")

    async def resist_once(self):
        """In its first run, it lets the liveness probe fail, and ignores SIGTERM."""
        if self.pod.path("/journal/lines").exists():
            return
        self.note("started")
        self.pod.path("/journal/armed").touch()
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        self.pod.path("/journal/armed").unlink()
        try:
            await asyncio.Event().wait()
        finally:
            self.note("saved")

    async def hold_once(self, path):
        """Returns what its first run has left."""
        file = self.pod.path(path)
        if file.exists():
            return file.read_text()
        file.write_text("running")
        try:
            self.pod.log("holding")
            await asyncio.Event().wait()
        finally:
            file.write_text("saved")

    async def exit(self, code):
        raise SystemExit(int(code))

    async def fail_once(self):
        if not self.pod.path("/journal/failed").exists():
            self.pod.path("/journal/failed").touch()
            raise SystemExit(1)


async def run_step(probe: Probe, step: str) -> None:
    name, *words = step.split()
    try:
        result = await getattr(probe, name)(*words)
    except ForbiddenError:
        result = "ForbiddenError"
    except KubeconfigError:
        result = "KubeconfigError"
    except (OSError, KeyError, EOFError, sqlite3.Error) as error:
        result = type(error).__name__
    if result is not None:
        probe.pod.log(json.dumps(result))


async def run(pod: PodProgram) -> None:
    """A step that ends with ``&`` runs in the background."""
    probe = Probe(pod)
    background = []
    try:
        for step in pod.args:
            if step.endswith("&"):
                background.append(asyncio.create_task(run_step(probe, step[:-1])))
            else:
                await run_step(probe, step)
    finally:
        for task in background:
            task.cancel()
        await asyncio.gather(*background, return_exceptions=True)
