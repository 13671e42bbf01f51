"""Counts one user's requests from the server's audit log, which unlike the test bench's log has no limit."""

import json
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

POLL_SECONDS = 0.05


class RequestCounter:
    """Keeps its files in ``folder``. `kube up` must be started with ``flags``."""

    def __init__(self, folder: Path, user: str) -> None:
        self._log = folder / "audit.log"
        self._offset = 0
        policy = folder / "audit-policy.json"
        rule = {"level": "Metadata", "users": [user], "omitStages": ["RequestReceived"]}
        policy.write_text(json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]}))
        self.flags = [
            f"--audit-policy-file={policy}",
            f"--audit-log-path={self._log}",
            "--audit-log-maxsize=0",
        ]
        self.counts: Counter[str] = Counter()
        """The keys are ``all``, ``failed``, and names such as ``patch pods/status``."""
        self._streams: set[str] = set()

    def read_log(self) -> bool:
        """Counts the new requests, and returns whether any was a write other than a heartbeat."""
        has_written = False
        with self._log.open("rb") as log:
            log.seek(self._offset)
            while (line := log.readline()).endswith(b"\n"):
                self._offset += len(line)
                event = json.loads(line)
                target = event.get("objectRef")
                if not target or event["auditID"] in self._streams:
                    continue
                if event["stage"] == "ResponseStarted":  # a watch is logged again when it ends
                    self._streams.add(event["auditID"])
                resource = f"{target.get('resource')}/{target.get('subresource', '')}".rstrip("/")
                self.counts.update(("all", f"{event['verb']} {resource}"))
                self.counts["failed"] += event.get("responseStatus", {}).get("code", 0) >= 400
                has_written |= event["verb"] not in ("get", "list", "watch") and resource != "leases"
        return has_written

    def wait_for_reader(self, resource: str, timeout: float, check: Callable[[], None]) -> bool:
        """Returns whether the user has listed or watched the resource in time."""
        end = time.perf_counter() + timeout
        while time.perf_counter() < end:
            time.sleep(POLL_SECONDS)
            check()
            self.read_log()
            if self.counts[f"list {resource}"] or self.counts[f"watch {resource}"]:
                return True
        return False

    def wait_until_quiet(self, quiet: float, timeout: float, check: Callable[[], None]) -> bool:
        """Returns True after ``quiet`` seconds without a write, or False if the writes outlast ``timeout``."""
        self.read_log()
        began = time.perf_counter()
        last_write = began
        while last_write - began <= timeout:
            time.sleep(POLL_SECONDS)
            check()
            if self.read_log():
                last_write = time.perf_counter()
            elif time.perf_counter() - last_write >= quiet:
                return True
        return False
