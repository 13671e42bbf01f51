"""The explanation of ``kube why`` as an object."""

from msgspec.structs import replace

from kube.client.typed import TypedClient
from kube.scheduler.config.load import SchedulerConfiguration
from kube.sdk.client import Client
from kube.why.answer import ReadLog, WhyAnswer, why
from kube.why.served_config import fetch_scheduler_config


async def ask_why(
    client: TypedClient,
    name: str,
    *,
    namespace: str = "",
    now: float | None = None,
    read_log: ReadLog | None = None,
    configuration: SchedulerConfiguration | None = None,
    decide: bool = True,
) -> WhyAnswer:
    """Explains a pod, or a workload named as in kubectl (``deployment/web``). Raises ApiError.

    If ``decide`` is true, the scheduling decision is replayed, which requires reading all nodes and pods.
    ``now`` is a Unix timestamp, and defaults to the client's time. ``configuration`` is the scheduler's
    configuration. It defaults to the one that the cluster publishes, and otherwise to kube-scheduler's default.
    """
    notes: list[str] = []
    if isinstance(client, Client):
        if now is None:
            now = client.clock.now()
        if decide and configuration is None:
            configuration = await fetch_scheduler_config(client._read_path, notes.append)  # noqa: SLF001  # internal API
    answer = await why(
        client,
        name,
        namespace=namespace,
        now=now,
        read_log=read_log,
        configuration=configuration,
        decide=decide,
    )
    pod = answer.pod
    if notes and pod is not None and pod.decision is not None:
        decision = replace(pod.decision, notes=(*pod.decision.notes, *notes))
        return replace(answer, pod=replace(pod, decision=decision))
    return answer
