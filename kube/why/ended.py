"""Describes how a container terminated."""

from typing import Final

from kube.api.types.core_v1 import Container, ContainerStateTerminated, Event
from kube.apimachinery.time import to_seconds
from kube.why.evidence import PodEvidence, event_last_seen_time

_SIGNALS: Final = frozendict(
    {
        1: "SIGHUP",
        2: "SIGINT",
        3: "SIGQUIT",
        4: "SIGILL",
        6: "SIGABRT",
        7: "SIGBUS",
        8: "SIGFPE",
        9: "SIGKILL",
        11: "SIGSEGV",
        13: "SIGPIPE",
        15: "SIGTERM",
    }
)
_SHELL_EXIT_CODES: Final = frozendict({
    126: (", which means that the command can't be executed", "Make the file executable, or correct the command."),
    127: (", which means that the command was not found", "Correct the command, or use an image that has it."),
})  # fmt: skip
_RESTARTING_PROBE_TYPES: Final = ("liveness", "startup")
_KUBELET_STOP_SIGNALS: Final = (9, 15)
"""The signals that the kubelet uses to stop a container whose probe has failed."""


_MAX_EVENT_LAG_SECONDS: Final = 2.0
"""The maximum seconds between an occurrence and the timestamp of the Event that reports it."""


def describe_termination(
    evidence: PodEvidence, container: Container, end: ContainerStateTerminated
) -> tuple[str, str]:
    """Returns a clause that describes the termination, such as ``it ended with exit code 1``, and advice,
    which may be empty.
    """
    name, code = container.name, end.exit_code
    if end.reason == "ContainerStatusUnknown":  # the kubelet makes up the exit code and the message
        return "its node has no record of how it ended, as after a restart of the node or the cluster", ""
    if end.reason == "OOMKilled":
        limit = container.resources.limits.get("memory")
        if limit is None:
            return "it was killed because the memory was used up (OOMKilled)", ""
        return (
            f"it was killed because it used more than its memory limit of {limit} (OOMKilled)",
            "Raise resources.limits.memory, or let the program use less.",
        )
    for probe in _RESTARTING_PROBE_TYPES:
        killed = evidence.find_last_event("Killing", container=name, text=f"failed {probe} probe")
        if killed is not None and _happened_while_container_ran(killed, end):
            unhealthy = evidence.find_last_event(
                "Unhealthy", container=name, text=f"{probe.capitalize()} probe"
            )
            said = "" if unhealthy is None else f": {unhealthy.message.strip()}"
            return f"the kubelet stopped it because its {probe} probe failed{said}", ""
    hook = evidence.find_last_event("FailedPostStartHook", container=name)
    if hook is not None and _happened_while_container_ran(hook, end):
        return f"the kubelet stopped it because its postStart hook failed: {hook.message}", ""
    late = evidence.find_last_event("ServiceCreatedLater", container=name, text="restarts")
    if late is not None and _happened_while_container_ran(late, end):
        return f"its node stopped it: {late.message.removesuffix('.')}", ""
    signal = end.signal or (code - 128 if 128 < code < 160 else 0)
    text = f"it ended with exit code {code}"
    if signal:
        text += f" ({_SIGNALS.get(signal, f'signal {signal}')})"
    may_be_stopped = signal in _KUBELET_STOP_SIGNALS or code == 0  # a graceful server exits with 0
    if may_be_stopped and (probe := _find_earlier_failed_probe_type(evidence, name)):
        return f"{text}, probably because its {probe} probe failed again", ""
    meaning, advice = _SHELL_EXIT_CODES.get(code, ("", ""))
    text += meaning
    if end.message:
        text += f": {end.message.strip()}"
    elif end.reason not in ("", "Error", "Completed"):
        text += f" ({end.reason})"
    return text, advice


def _find_earlier_failed_probe_type(evidence: PodEvidence, container: str) -> str:
    """Returns the type of the probe that killed an earlier run of the container, or "". Used when the latest
    run has no Event because of the kubelet's rate limit.
    """
    for probe in _RESTARTING_PROBE_TYPES:
        if evidence.find_last_event("Killing", container=container, text=f"failed {probe} probe") is not None:
            return probe
    return ""


def _happened_while_container_ran(event: Event, end: ContainerStateTerminated) -> bool:
    """Returns whether the event happened during the container run whose termination state is ``end``."""
    started, finished = (to_seconds(each) if each else None for each in (end.started_at, end.finished_at))
    seen = event_last_seen_time(event)
    return (started is None or seen >= started) and (
        finished is None or seen <= finished + _MAX_EVENT_LAG_SECONDS
    )
