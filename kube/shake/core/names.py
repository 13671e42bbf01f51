"""Gives an object, and a write, the same name in every run."""

from collections import Counter
from collections.abc import Sequence

from kube.shake.core.records import Read, Ref, Run, Write


class Names:
    """Learns from runs without faults where the operator or the test chooses names at random. Such names become ``*``."""

    def __init__(self, runs: Sequence[Run] = ()) -> None:
        seen = [
            {write.ref for write in run.writes if write.created} | {ref for ref, _ in run.objects}
            for run in runs
        ] or [set()]
        spaces = [{ref.name for ref in refs if ref.kind == "Namespace"} for refs in seen]
        self._spaces = set.intersection(*spaces)
        self._has_random_spaces = all(each - self._spaces for each in spaces)
        placed = [set(map(self._placed, refs)) for refs in seen]
        self._stable = set.intersection(*placed)
        # An object that only some runs have is no sign of random names: then every run has one of its own.
        self._random = set.intersection(
            *({(ref.kind, ref.namespace) for ref in refs - self._stable} for refs in placed)
        )

    def _placed(self, ref: Ref) -> Ref:
        is_random = self._has_random_spaces and ref.namespace and ref.namespace not in self._spaces
        return Ref(ref.kind, "*", ref.name) if is_random else ref

    def of(self, ref: Ref) -> Ref:
        ref = self._placed(ref)
        is_random = ref not in self._stable and (ref.kind, ref.namespace) in self._random
        return Ref(ref.kind, ref.namespace, "*") if is_random else ref

    def action(self, write: Write) -> str:
        """As in ``update Site default/blog/status``."""
        return f"{write.verb} {self.of(write.ref)}/{write.subresource}".rstrip("/")

    def read(self, read: Read, step: int = 0) -> str:
        """As in ``get Site default/blog after step 2``, or ``list Pod default (empty)`` if it finds nothing."""
        ref = self.of(read.ref) if read.ref.name else self._placed(read.ref)
        return f"{read.verb} {ref}" + " (empty)" * (not read.has_found) + f" after step {step}" * (step > 0)


class Points:
    """Names the writes of one run. A point is such a name: ``create Pod default/web-*#2`` is the second of these writes of
    the operator that changes something. Those of others begin with ``test`` or ``cluster``.
    """

    def __init__(self, names: Names) -> None:
        self._names = names
        self._counts = Counter[tuple[str, str]]()

    def next(self, write: Write) -> str:
        """The point that the write is if it changes something."""
        action = self._names.action(write)
        number = self._counts[write.by, action] + 1
        return f"{write.by} {action}".removeprefix("operator ") + (f"#{number}" if number > 1 else "")

    def count(self, write: Write) -> None:
        self._counts[write.by, self._names.action(write)] += write.changed
