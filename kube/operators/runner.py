"""Installs an operator and runs it for the length of a test or a benchmark."""

from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack, suppress
from copy import deepcopy
from functools import partial
from http import HTTPStatus
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Final, NamedTuple

from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.apiserver.request_log import IN_PROCESS_AGENT, LoggedRequest, RequestLog
from kube.base.concurrency.tasks import TaskOwner
from kube.base.private_files import private_temporary_directory
from kube.base.unpatched import asyncio
from kube.client.kubeconfig.kubeconfig import Kubeconfig
from kube.cluster.cluster import Cluster
from kube.cri.programs.near_misses import remove_tag
from kube.cri.programs.processes.watchdog import Watchdog
from kube.operators.deployment import (
    SERVING,
    OperatorDeployment,
    WorkloadContainer,
    adapt_operator,
    add_readiness_gate,
    describe_missing_certificates,
    describe_unserved_webhooks,
    find_operator,
    list_served_webhooks,
)
from kube.operators.detached import DetachedPod, require_reach
from kube.operators.errors import OperatorError
from kube.operators.installation import Installation, reporting_errors, wait_for_pod
from kube.operators.pod import OperatorPod
from kube.operators.process import POLL_SECONDS, ContainerProcess, OperatorContainer
from kube.operators.programs import SubprocessProgram
from kube.operators.progress import find_lasting_refusal, is_watching
from kube.sdk.client import Client
from kube.sdk.sources import ManifestItem
lazy from kube.operators.charts import build_adapting_webhook

START_SECONDS: Final = 60.0
GRACE_SECONDS: Final = 10.0
_QUIET_SECONDS: Final = 2.0
_EXIT_SECONDS: Final = 2.0


class OperatorTarget(NamedTuple):
    """The cluster in which an operator runs."""

    client: Client
    """An administrator's client."""
    config: Kubeconfig
    """It has the address for the operator, and the credentials for one without a Deployment."""
    requests: RequestLog | None = None
    """Without it, a start does not wait for the operator's watch."""
    own: Cluster | None = None
    """The cluster, if it runs on this event loop."""
    server: str = ""
    """The API server's own URL, if ``config`` leads to a proxy."""


class OperatorRunner:
    """One process of an operator at a time. The methods raise OperatorError."""

    def __init__(self, words: Sequence[str], target: OperatorTarget, seconds: float = START_SECONDS) -> None:
        """``seconds`` limits each wait of a start. Call ``aclose`` in any case."""
        self.deployed: OperatorDeployment | None = None
        """None if the manifests deploy no operator."""
        self.notes: list[str] = []
        self.program: SubprocessProgram | None = None
        """None while the operator is stopped."""
        self.has_started = False
        self._words = words
        self._target = target
        self._seconds = seconds
        self._parts = AsyncExitStack()
        self._folder = self._parts.enter_context(private_temporary_directory())
        self._output = self._folder / "output"
        self._output.touch()
        self._watchdog = Watchdog()
        self._parts.push_async_callback(self._watchdog.aclose)
        self._container: OperatorContainer | None = None
        self._prepared: SubprocessProgram | None = None
        """Its temporary files last as long as the container."""
        self._installation = Installation(target.client, [])
        self._waiting: list[ManifestItem] = []
        """The objects that need the operator's webhooks."""
        self._first_request = 0
        self._failure = ""
        self._is_wanted = False
        self._is_detached = False
        self._lock = asyncio.Lock()
        self._tasks = TaskOwner("operator")

    async def aclose(self) -> None:
        async with self._parts:
            await self._tasks.aclose()
            await self._end_process(0)

    async def install(self, source: Any, image: str | None, option: str) -> None:
        """Applies the manifests. See ``find_operator`` for the other arguments."""
        installation = self._installation = await Installation.read(
            self._target.client, source, self._target.own
        )
        self.notes = installation.notes
        found = find_operator(installation.objects, image, option)
        if found is None:
            await installation.apply()
            return
        self.notes += describe_missing_certificates(installation.objects)
        self.notes += describe_unserved_webhooks(installation.objects, found)
        if list_served_webhooks(installation.objects, found):
            self._waiting = installation.take_custom_resources(found.workload)
        own = self._target.own
        if own is not None and own.nodes and own.config.runtimes() == {"simulated"}:
            await self._install_with_pod(found, own)
        else:
            await self._install_detached(found)

    async def _install_with_pod(self, found: WorkloadContainer, cluster: Cluster) -> None:
        objects, workload, image = self._installation.objects, found.workload, found.container["image"]
        if self._installation.is_of_chart(workload):
            webhook = build_adapting_webhook(objects, found)
            await self._parts.enter_async_context(webhook.running(cluster.client))
            found = deepcopy(found)
            image = remove_tag(image)  # an upgrade may bring another one
        deployed = self.deployed = adapt_operator(objects, found, replicas=1)
        add_readiness_gate(found)
        pod = OperatorPod(deployed, lambda: cluster, image)
        await cluster.set_program(pod.rule.image, pod.rule)
        self._tasks.start(self._follow_pod(pod, cluster), name="pod")
        await self._installation.apply(
            workload, partial(wait_for_pod, cluster.client, deployed, self._seconds)
        )

    async def _install_detached(self, found: WorkloadContainer) -> None:
        installation, target = self._installation, self._target
        deployed = adapt_operator(installation.objects, found, replicas=0)
        webhooks = list_served_webhooks(installation.objects, found)
        if webhooks and target.server:
            await require_reach(target.client, target.server)
        pod = DetachedPod(target.client, target.config.connection(), self._folder)
        self._parts.callback(pod.close)
        if webhooks:
            await pod.redirect_webhooks(installation, found, webhooks)
        await installation.apply(found.workload)
        self.deployed, self._is_detached = deployed, True
        self._container = await pod.build_container(deployed, self._seconds)

    async def _follow_pod(self, pod: OperatorPod, cluster: Cluster) -> None:
        """The token and the files end with the pod, for example when a test drains its node."""
        while True:
            container = await pod.wait_for_change(self._container)
            async with self._lock:
                self._container = container
                self._prepared = None
                await self._end_process(0)
                if container is not None and self._is_wanted and not self._failure:
                    try:
                        await self._start_process()
                        await self._wait_until_serving()
                    except OperatorError as error:
                        self._failure = self.find_failure() or str(error)
            if container is not None:
                patch = {"status": {"conditions": [{"type": SERVING, "status": "True"}]}}
                with suppress(ApiError):  # the pod may be gone again
                    await cluster.reader.patch(
                        Pod,
                        container.pod_name,
                        patch,
                        namespace=pod.deployed.namespace,
                        subresource="status",
                        type="strategic",
                    )

    async def start(self) -> None:
        """Starts the operator unless it runs, and waits until it serves its webhooks and watches."""
        await self.launch()
        await self.wait_until_ready()

    async def launch(self) -> None:
        """Like ``start``, but does not wait."""
        async with self._lock:
            self.check()
            self._is_wanted = True
            if self.program is None:
                await self._start_process()

    async def wait_until_ready(self) -> None:
        async with self._lock:
            await self._wait_until_serving()
            waiting, self._waiting = self._waiting, []
            try:
                await self._installation.apply_later(waiting)
            except OperatorError:
                # If the operator is crashing, that is the cause, and its webhook fails a moment before it ends.
                await _poll(lambda: bool(self.find_failure()), _EXIT_SECONDS)
                self.check()
                raise
            if self._target.requests is not None:
                await self._wait_until_watching()

    async def _wait_until_serving(self) -> None:
        if isinstance(self.program, ContainerProcess):
            await self.program.wait_until_serving(self._seconds)
        self.check()

    async def stop(self, grace: float = GRACE_SECONDS) -> None:
        """Sends SIGTERM, and kills the operator after ``grace`` seconds. With 0, it has no time to clean up."""
        async with self._lock:
            self._is_wanted = False
            await self._end_process(grace)

    async def restart(self, grace: float = GRACE_SECONDS) -> None:
        """Stops the operator and starts it again. The new process need not wait for the old one's Lease."""
        await self.stop(grace)
        await self.start()

    def logs(self) -> str:
        """Returns the output of all of the operator's starts."""
        return self._output.read_text(encoding="utf-8", errors="replace")

    def list_watches(self) -> list[str]:
        """Returns descriptions such as ``pods in default``."""
        watches = (
            each for each in self._list_requests() if each.verb == "watch" and each.status == HTTPStatus.OK
        )
        return sorted({f"{each.resource} in {each.namespace}".removesuffix(" in ") for each in watches})

    def check(self) -> None:
        """Raises OperatorError if the operator has ever ended by itself."""
        if failure := self.find_failure():
            raise OperatorError(failure)

    async def check_workload(self) -> None:
        """Raises OperatorError if the operator's image has got a pod beside the command."""
        if self._is_detached and (deployed := self.deployed) is not None:
            with reporting_errors():
                workload: Any = await self._target.client.get(
                    deployed.workload, namespace=deployed.namespace, missing_ok=True
                )
            if workload is not None and workload.spec.replicas:
                raise OperatorError(
                    f"{deployed.workload} was scaled up, for example by helm upgrade, so its image may have run "
                    "in place of the command. Such a test needs a cluster of its own, with simulated nodes"
                )

    def find_failure(self) -> str:
        if (
            not self._failure
            and self.program is not None
            and (reason := self.program.exit_reason()) is not None
        ):
            self._failure = f"the operator has ended with {reason or 'exit status 0'}"
        return self._failure

    def forget_requests(self) -> None:
        """The installation is no part of a test, and one of its requests fails on purpose."""
        if self._target.requests is not None:
            self._target.requests.clear()

    def forget_failure(self) -> None:
        self._failure = ""

    async def _start_process(self) -> None:
        await self._delete_leases()
        if (log := self._target.requests) is not None:
            self._first_request = log.dropped + len(log)
        program = self._prepared = self._prepared or self._prepare_program()
        self._watchdog.watch_directories([self._folder])
        await program.start()
        self.program = program
        self.has_started = True
        self._watchdog.watch_process(program.pid, 0)

    def _prepare_program(self) -> SubprocessProgram:
        folder = Path(mkdtemp(dir=self._folder))
        if self.deployed is None:
            return SubprocessProgram(self._words, folder, self._target.config, output=self._output)
        if self._container is None:
            raise OperatorError(
                f"{self.deployed.workload} has no running pod in which the operator could start"
            )
        return ContainerProcess(self._words, folder, self.deployed, self._container, output=self._output)

    async def _end_process(self, grace: float) -> None:
        self.find_failure()
        program, self.program = self.program, None
        if program is None:
            return
        pid = program.pid
        try:
            if grace:
                program.terminate()
                await _poll(lambda: program.exit_reason() is not None, grace)
        finally:
            await program.stop()
            self._watchdog.forget_process(pid)

    def _list_requests(self, first: int = 0) -> list[LoggedRequest]:
        if (log := self._target.requests) is None:
            return []
        requests = log[max(first - log.dropped, 0) :]
        if self.deployed is not None:
            return [each for each in requests if each.user == self.deployed.user]
        if self._target.own is not None:  # other pods may run programs
            requests = [each for each in requests if not each.user.startswith("system:serviceaccount:")]
        return [each for each in requests if each.agent != IN_PROCESS_AGENT]

    async def _delete_leases(self) -> None:
        """Most operators don't release their leader's Lease, and the next one would wait 15 seconds for it."""
        if self.has_started:
            writes = [each for each in self._list_requests() if each.resource == "leases" and each.changed]
            for namespace, name in sorted({(each.namespace, each.name) for each in writes}):
                with suppress(ApiError):
                    await self._target.client.delete("lease", name, namespace=namespace)

    async def _wait_until_watching(self) -> None:
        now = asyncio.get_running_loop().time
        reads, read_at = 0, now()

        def has_begun() -> bool:
            nonlocal reads, read_at
            self.check()
            assert self.program is not None
            requests = self._list_requests(self._first_request)
            count = len({(each.verb, each.resource) for each in requests})
            if count != reads or self.program.has_running_process():
                reads, read_at = count, now()
            is_quiet = now() > read_at + _QUIET_SECONDS
            if is_watching(requests, self._installation.custom_resources, is_quiet=is_quiet):
                return True
            if is_quiet and (refused := find_lasting_refusal(requests)):
                raise OperatorError(
                    f"the operator does not start, because {refused.user} may not {refused.action}"
                )
            return False

        if not await _poll(has_begun, self._seconds):
            cause = "watches nothing" if self._list_requests(self._first_request) else "has sent no request"
            raise OperatorError(
                f"the operator {cause} after {self._seconds:g} s. It must use the cluster of $KUBECONFIG, "
                "and a slow start needs a longer operator_timeout"
            )


async def _poll(condition: Callable[[], bool], seconds: float) -> bool:
    now = asyncio.get_running_loop().time
    deadline = now() + seconds
    while not condition():
        if now() > deadline:
            return False
        await asyncio.sleep(POLL_SECONDS)
    return True
