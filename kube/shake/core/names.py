"""Gives objects and writes names that are stable across runs."""

from collections import Counter
from collections.abc import Sequence

from kube.shake.core.records import Read, Ref, Run, Write


class Names:
    """Replaces randomly chosen object and namespace names with ``*``. It learns which names are random from
    the baseline runs.
    """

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
        # Names are considered random only if every run has an object, of that kind and namespace, that is not
        # common to all runs.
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
        """Returns a description of the write, such as ``update Site default/blog/status``."""
        return f"{write.verb} {self.of(write.ref)}/{write.subresource}".rstrip("/")

    def read(self, read: Read, step: int = 0) -> str:
        """Returns a description of the read, such as ``get Site default/blog after step 2``, or ``list Pod
        default (empty)`` if it found nothing.
        """
        ref = self.of(read.ref) if read.ref.name else self._placed(read.ref)
        return f"{read.verb} {ref}" + " (empty)" * (not read.has_found) + f" after step {step}" * (step > 0)


class Points:
    """Assigns a stable name (an injection point) to each write in a run. For example, ``create Pod
    default/web-*#2`` is the operator's second such write that changed something. Writes by other clients are
    prefixed with ``test`` or ``cluster``.
    """

    def __init__(self, names: Names) -> None:
        self._names = names
        self._counts = Counter[tuple[str, str]]()

    def next(self, write: Write) -> str:
        """Returns the injection point name that this write gets if it changes an object."""
        action = self._names.action(write)
        number = self._counts[write.by, action] + 1
        return f"{write.by} {action}".removeprefix("operator ") + (f"#{number}" if number > 1 else "")

    def count(self, write: Write) -> None:
        self._counts[write.by, self._names.action(write)] += write.changed
