"""Names the workloads of ``kube up -f`` that can't start, with the sentences of ``kube why``."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

from kube.api.readiness import ROLLOUT_KINDS, is_ready
from kube.apimachinery.errors import ApiError
from kube.base.logging import USER, get_logger
from kube.base.terminal import to_printable
from kube.sdk.client import Client
from kube.sdk.sources import ManifestItem
from kube.why.answer import WhyAnswer, why

_STARTING_REASONS: Final = (
    "MissingPods",
    "NotScheduled",
    "ContainerCreating",
    "Unschedulable",
    "ClaimPending",
)
_SLOW_REASONS: Final = (*_STARTING_REASONS, "PodInitializing", "Unhealthy", "NotReady", "OutdatedPod")
"""A healthy start passes through these, so they are reported only if they last."""
_HARMLESS_REASONS: Final = ("Restarted", "Terminating", "ContainerStatusUnknown", "ScaledToZero", "OneNode")
_SLOW_SECONDS: Final = 15.0
_FIRST_CHECKS: Final = (0.1, 0.2, 0.4, 0.8)
_MAX_INTERVAL_SECONDS: Final = 30.0


class StartProblems:
    def __init__(self, client: Client, items: Iterable[ManifestItem], kubectl: str) -> None:
        self._kubectl = kubectl
        self._client = client
        self._unready = [
            each.tree
            for each in items
            if each.type[0] in ("v1", "apps/v1", "batch/v1")
            and each.type[1] in ("Pod", "Job", *ROLLOUT_KINDS)
        ]
        self._reported: set[tuple[str, str]] = set()

    async def report_first(self) -> None:
        """Waits briefly for the pods to start, because --detach shows only what precedes the ready message."""
        if self._unready:
            for seconds in _FIRST_CHECKS:
                await asyncio.sleep(seconds)
                if (await self._check(_SLOW_REASONS)).isdisjoint(_STARTING_REASONS):
                    return
        await self._check(tuple(each for each in _SLOW_REASONS if each != "Unschedulable"))

    async def report_until_ready(self) -> None:
        seconds, waited = 1.0, 0.0
        while self._unready:
            await asyncio.sleep(seconds)
            waited += seconds
            await self._check(_SLOW_REASONS if waited < _SLOW_SECONDS else ())
            seconds = min(2 * seconds, _MAX_INTERVAL_SECONDS)

    async def _check(self, ignored: tuple[str, ...]) -> set[str]:
        """Returns the reasons of all findings."""
        reasons: set[str] = set()
        for tree in tuple(self._unready):
            with suppress(ApiError):  # the next check tries again
                obj: Any = await self._client.get(tree, missing_ok=True)
                if obj is None or is_ready(obj):
                    self._unready.remove(tree)
                    continue
                name = f"{obj.kind.lower()}/{obj.metadata.name}"
                answer = await why(self._client, name, namespace=obj.metadata.namespace, decide=False)
                reasons |= self._report(
                    f"{name} -n {obj.metadata.namespace}".removesuffix(" -n default"), answer, ignored
                )
        return reasons

    def _report(self, name: str, answer: WhyAnswer, ignored: tuple[str, ...]) -> set[str]:
        findings = [
            each for part in (answer.workload, answer.pod) if part is not None for each in part.findings
        ]
        reasons = {each.reason for each in findings}
        problems = reasons.difference(ignored, _HARMLESS_REASONS)
        if problems:
            problems.add("OutdatedPod")
        subject = f"{name} (pod {answer.pod.name})" if answer.pod and answer.workload else name
        for each in findings:
            if each.reason in problems and (name, each.reason) not in self._reported:
                self._reported.add((name, each.reason))
                line = f"{subject} is not ready. {each.text} {each.advice}".strip()
                line = line.replace("kubectl delete", f"{self._kubectl} delete")
                get_logger(USER).warning(to_printable(line.encode()))
        return reasons
