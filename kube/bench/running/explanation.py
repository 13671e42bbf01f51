"""Asks ``kube why`` about the object that a run has waited for in vain."""

import asyncio
from pathlib import Path

from kube.apimachinery.errors import ApiError
from kube.bench.errors import BenchmarkError, NotReadyError
from kube.bench.inputs.plan import Plan
from kube.client.errors import KubeconfigError
from kube.sdk.client import Client
from kube.why.answer import why
from kube.why.report import TIMEOUT_SECONDS


def explain(error: BenchmarkError, plan: Plan, kubeconfig: Path, context: str | None) -> str:
    """Returns the error's message, with the findings if it has an object."""
    if not isinstance(error, NotReadyError) or not error.reference:
        return str(error)
    try:
        findings = asyncio.run(_list_findings(error, kubeconfig, context))
    except (ApiError, KubeconfigError, TimeoutError) as failure:
        findings = [f"The cause could not be read: {str(failure) or 'the server did not respond'}"]
    # A delay far below the timeout is not the cause, and would distract from the findings.
    if delays := plan.describe_probe_delays(above=min(step.timeout for step in plan.steps) / 2):
        findings.append(f"--timeout must leave time for the initial delays of probes: {delays}.")
    return "\n  ".join([str(error), *findings])


async def _list_findings(error: NotReadyError, kubeconfig: Path, context: str | None) -> list[str]:
    async with (
        asyncio.timeout(TIMEOUT_SECONDS),
        Client.from_kubeconfig(kubeconfig, context=context) as client,
    ):
        answer = await why(client, error.reference, namespace=error.namespace, decide=False)
    findings = [each for part in (answer.workload, answer.pod) if part is not None for each in part.findings]
    return [f"{each.reason}: {each.text} {each.advice}".strip() for each in findings]
