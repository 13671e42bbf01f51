"""The file in which the proxy's process passes on the requests that it has served.

A line is written before the client gets its response, so a reader never misses a request that has returned. Unlike a
pipe, the file holds up no request while the reader is busy, and the reader does not wait for a busy proxy.
"""

import threading
from pathlib import Path

import msgspec

from kube.api.types.rbac_v1 import PolicyRule
from kube.apiserver.request_log import LoggedRequest, RequestLog


class ServedRequest(msgspec.Struct, frozen=True, tag=True):
    request: LoggedRequest
    version: str
    """The API version, without the group."""


class NeededRule(msgspec.Struct, frozen=True, tag=True):
    """See ``RequestLog.add_rule``."""

    user: str
    agent: str
    namespace: str
    rule: PolicyRule


class RequestReader:
    """Reads the entries that are written after its creation."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = path.stat().st_size
        self._decoder = msgspec.json.Decoder(ServedRequest | NeededRule)
        self._lock = threading.Lock()

    def read_new_entries(self) -> list[ServedRequest | NeededRule]:
        try:
            with self._path.open("rb") as file:
                file.seek(self._offset)
                data = file.read()
        except FileNotFoundError:  # the proxy has ended
            return []
        complete = data[: data.rfind(b"\n") + 1]
        self._offset += len(complete)
        return self._decoder.decode_lines(complete)

    def copy_to(self, log: RequestLog) -> None:
        with self._lock:
            for entry in self.read_new_entries():
                if isinstance(entry, ServedRequest):
                    log.add(entry.request)
                else:
                    log.add_rule(entry.user, entry.agent, entry.namespace, entry.rule)
