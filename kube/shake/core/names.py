"""Gives objects and writes names that are stable across runs."""

from collections import Counter
from collections.abc import Sequence

from kube.shake.core.records import ObjectRef, RecordedRead, RecordedRun, RecordedWrite


class GeneratedNameNormalizer:
    """Replaces randomly chosen object and namespace names with ``*``. It learns which names are random from
    the baseline runs.
    """

    def __init__(self, runs: Sequence[RecordedRun] = ()) -> None:
        seen = [
            {write.ref for write in run.writes if write.created} | {ref for ref, _ in run.objects}
            for run in runs
        ] or [set()]
        spaces = [{ref.name for ref in refs if ref.kind == "Namespace"} for refs in seen]
        self._stable_namespaces = set.intersection(*spaces)
        self._has_random_namespaces = all(each - self._stable_namespaces for each in spaces)
        placed = [set(map(self._normalize_namespace, refs)) for refs in seen]
        self._stable = set.intersection(*placed)
        # Find the (kind, namespace) pairs whose objects have random names. Names count as random if every run
        # has a name that is missing from another run.
        self._random = set.intersection(
            *({(ref.kind, ref.namespace) for ref in refs - self._stable} for refs in placed)
        )

    def _normalize_namespace(self, ref: ObjectRef) -> ObjectRef:
        is_random = (
            self._has_random_namespaces and ref.namespace and ref.namespace not in self._stable_namespaces
        )
        return ObjectRef(ref.kind, "*", ref.name) if is_random else ref

    def normalize(self, ref: ObjectRef) -> ObjectRef:
        ref = self._normalize_namespace(ref)
        is_random = ref not in self._stable and (ref.kind, ref.namespace) in self._random
        return ObjectRef(ref.kind, ref.namespace, "*") if is_random else ref

    def describe_write(self, write: RecordedWrite) -> str:
        """Returns a description of the write, such as ``update Site default/blog/status``."""
        return f"{write.verb} {self.normalize(write.ref)}/{write.subresource}".rstrip("/")

    def describe_read(self, read: RecordedRead, step: int = 0) -> str:
        """Returns a description of the read, such as ``get Site default/blog after step 2``. The description
        contains ``(empty)`` if the read found nothing.
        """
        ref = self.normalize(read.ref) if read.ref.name else self._normalize_namespace(read.ref)
        return f"{read.verb} {ref}" + " (empty)" * (not read.has_found) + f" after step {step}" * (step > 0)


class FaultInjectionPointNamer:
    """Gives each write a name that is the same in every run. These names are called injection points. For
    example, ``create Pod default/web-*#2`` is the operator's second creation of a ``web-*`` Pod. Only writes
    that change an object are counted. The names of other clients' writes start with ``test`` or ``cluster``.
    """

    def __init__(self, names: GeneratedNameNormalizer) -> None:
        self._names = names
        self._counts = Counter[tuple[str, str]]()

    def next_injection_point_name(self, write: RecordedWrite) -> str:
        """Returns the injection point name that this write gets if it changes an object."""
        action = self._names.describe_write(write)
        number = self._counts[write.by, action] + 1
        return f"{write.by} {action}".removeprefix("operator ") + (f"#{number}" if number > 1 else "")

    def record_write(self, write: RecordedWrite) -> None:
        self._counts[write.by, self._names.describe_write(write)] += write.changed
