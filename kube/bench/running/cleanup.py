"""Removes what a run has created."""

import sys
import time
from collections.abc import Callable, Mapping
from typing import Self
from urllib.parse import quote

from kube.bench.errors import BenchmarkError
from kube.bench.http.target import NAMESPACES, RunTarget
from kube.sdk.exports import get_map

REMOVAL_SECONDS = 120.0
"""The cleanup gives up when it has made no progress for this long."""
POLL_SECONDS = 0.1
RETRY_SECONDS = 1.0
PROGRESS_SECONDS = 2.0


class RunCleanup:
    """On exit, deletes the run's namespace and its objects in ``collections``, and waits until they are gone."""

    def __init__(
        self, target: RunTarget, progress: Callable[[str], None] = lambda _: None, kubectl: str = "kubectl"
    ) -> None:
        """``kubectl`` starts the commands that it suggests."""
        self._kubectl = kubectl
        self._obstacle = ""
        self.collections: set[str] = set()
        self._target = target
        self._progress = progress
        self._has_namespace = False
        self._deleted: set[str] = set()
        self._last_progress = 0.0
        self._last_shown = -PROGRESS_SECONDS

    def create_namespace(self, labels: Mapping[str, str]) -> None:
        # The dry run shows that the name is free, and that the user may create namespaces.
        metadata = {"name": self._target.namespace, "labels": labels}
        self._target.endpoint.call("POST", f"{NAMESPACES}?dryRun=All", {"metadata": metadata})
        self._has_namespace = True
        self._target.create_namespace(labels)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self._remove_all()
        except BenchmarkError, KeyboardInterrupt:
            sys.stderr.write(f"Warning: objects may be left; remove them with: {self._build_commands()}\n")
            raise

    def _remove_all(self) -> None:
        paths = [f"{each}?labelSelector={quote(self._target.selector)}" for each in sorted(self.collections)]
        if self._has_namespace:
            paths.append(f"{NAMESPACES}/{self._target.namespace}")
        self._last_progress = time.perf_counter()
        before: list[str] | None = None
        while paths:
            left: list[str] = []
            failure = ""
            for path in paths:
                try:
                    left += self._delete(path)
                except BenchmarkError as error:
                    failure = str(error)
            # A create that was in flight at Ctrl-C can arrive after the first empty list.
            if not failure and left == before == []:
                return
            if not failure and before and len(left) < len(before):
                self._last_progress = time.perf_counter()
            before = None if failure else left
            if failure or left:
                state = failure or f"{len(left):,} left, such as {left[0]}"
                self._show(f"retrying, because {state}" if failure else state)
                if time.perf_counter() - self._last_progress > REMOVAL_SECONDS:
                    raise BenchmarkError(
                        f"the cleanup made no progress for {REMOVAL_SECONDS:.0f} s: {state}{self._obstacle}"
                    )
            time.sleep(RETRY_SECONDS if failure or len(left) > 10 else POLL_SECONDS)

    def _delete(self, path: str) -> list[str]:
        """Deletes one object or those of a list, and returns their names."""
        endpoint = self._target.endpoint
        found = endpoint.call("GET", path, allowed=404)
        if found is None:
            return []
        collection = path.partition("?")[0] if "items" in found else NAMESPACES
        objects = [each["metadata"] for each in found.get("items", [found])]
        conditions = get_map(found, "status").get("conditions") or ()
        held = [name for each in objects for name in each.get("finalizers") or ()] or [
            each["message"]
            for each in conditions
            if (each["type"], each["status"]) == ("NamespaceFinalizersRemaining", "True")
        ]
        if held:
            self._obstacle = f". Unless its operator does, you must remove a finalizer: {held[0]}"
        for number, metadata in enumerate(objects):
            if "deletionTimestamp" not in metadata:
                self._show(f"deleting {collection.rpartition('/')[2]} {number + 1:,}/{len(objects):,}")
                endpoint.call(
                    "DELETE",
                    f"{collection}/{quote(metadata['name'])}?propagationPolicy=Background",
                    allowed=404,
                )
                if metadata["name"] not in self._deleted:  # an operator may create it again and again
                    self._deleted.add(metadata["name"])
                    self._last_progress = time.perf_counter()
        return [f"{collection.rpartition('/')[2]}/{each['name']}" for each in objects]

    def _show(self, text: str) -> None:
        if time.perf_counter() - self._last_shown >= PROGRESS_SECONDS:
            self._last_shown = time.perf_counter()
            self._progress(f"cleanup: {text}")

    def _build_commands(self) -> str:
        target = self._target
        commands = []
        if kinds := ",".join(sorted(each.rpartition("/")[2] for each in self.collections)):
            commands.append(f"{self._kubectl} delete {kinds} -n {target.namespace} -l {target.selector}")
        if self._has_namespace:
            commands.append(f"{self._kubectl} delete namespace {target.namespace}")
        return "; ".join(commands)
