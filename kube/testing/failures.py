"""What a failed test gets from its cluster: a section of its report, and the files of ``--kube-artifacts``."""

import re
import zlib
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

lazy from kube.api.types.core_v1 import Event, Pod, Secret
lazy from kube.apimachinery.errors import ApiError
lazy from kube.apiserver.request_log import LoggedRequest
lazy from kube.cluster.cluster import Cluster
lazy from kube.kubelet.container import all_containers
lazy from kube.sdk.client import Client
lazy from kube.why.evidence import event_last_seen_time
lazy from kube.why.report import describe_unready_objects
lazy from kube.why.secrets import collect_strings_to_redact, redact

_MAX_NAME_LENGTH: Final = 150


class ReportedCluster:
    """A fixture's cluster, as pytest's own thread reaches it between the steps of a test."""

    def __init__(
        self,
        run: Callable[..., Any],
        client: Client,
        list_requests: Callable[[], Sequence[LoggedRequest]],
        own: Cluster | None,
        since: float = 0.0,
    ) -> None:
        """``run`` calls a coroutine function on the cluster's loop. For an existing cluster, ``own`` is None, and
        ``since`` is the time at which the fixture connected.
        """
        self._since = since
        self._run = run
        self._client = client
        self._list_requests = list_requests
        self._own = own

    def describe(self) -> str:
        client, requests = self._client, self._list_requests()
        return str(self._run(describe_unready_objects, client, client.logs, requests, self._since))

    def save(self, folder: Path, report: str) -> None:
        """Raises ApiError or OSError."""
        folder.mkdir(parents=True, exist_ok=True)
        files = {"report.txt": report, "requests.txt": "\n".join(map(repr, self._list_requests()))}
        for name, text in (files | self._run(_read_events_and_logs, self._client)).items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(text, encoding="utf-8", errors="backslashreplace")
        if self._own is not None:
            self._run(self._own.snapshot).save(folder / "cluster.snapshot")


def list_requests(cluster: Cluster) -> list[LoggedRequest]:
    return [] if cluster.config.test_bench is False else list(cluster.requests)


def name_folder(test_id: str) -> str:
    """Returns a name that is valid on every system. Its checksum tells apart IDs that differ only in punctuation."""
    return f"{_to_file_name(test_id)[-_MAX_NAME_LENGTH:]}-{zlib.crc32(test_id.encode()):08x}"


def _to_file_name(text: str) -> str:
    return re.sub(r"[^\w.-]+", "-", text, flags=re.ASCII).strip("-.")


async def _read_events_and_logs(client: Client) -> dict[str, str]:
    """Returns the content of each file, without the values of Secrets."""
    secrets = collect_strings_to_redact(await client.list(Secret, namespace=""))
    events = sorted(await client.list(Event, namespace=""), key=event_last_seen_time)
    files = {"events.txt": "".join(_format_event(each, redact(each.message, secrets)) for each in events)}
    for pod in await client.list(Pod, namespace=""):
        for container in all_containers(pod.spec):
            name = f"logs/{pod.metadata.namespace}_{pod.metadata.name}_{container.name}"
            for suffix, is_previous in ((".log", False), (".previous.log", True)):
                with suppress(ApiError):  # the container has not started, or has never restarted
                    if log := await client.logs(pod, container=container.name, previous=is_previous):
                        files[name + suffix] = redact(log, secrets)
    return files


def _format_event(event: Event, message: str) -> str:
    about = event.involved_object
    time = event.last_timestamp or event.event_time or event.metadata.creation_timestamp
    name = f"{about.namespace}/{about.name}".lstrip("/")
    return f"{time} {event.type} {event.reason} {about.kind} {name}: {message}\n"
