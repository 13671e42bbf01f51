"""The ledger from which every verdict of ``kube simulate`` is computed. Does no I/O.

Each subject starts as not checked, and only evidence changes that. So a case that the code overlooks can't
become a yes.
"""

from collections.abc import Collection, Iterable
from typing import Final, Literal, NamedTuple

from msgspec import Struct

from kube.base.arguments import require_lists

Outcome = Literal["holds", "fails", "unchecked"]
EXIT_STATUS: Final[dict[Outcome, int]] = {"holds": 0, "fails": 1, "unchecked": 3}

CLUSTER: Final = "cluster"
"""The subject of findings that concern no single pod or node."""
NOT_TRIED: Final = "not-tried"
NOT_ASKED: Final = "not-asked"
"""The reason of a subject that the question or the expectations are not about."""
ACCEPTABLE_REASONS: Final = frozendict(
    {
        "absent-owner": "the dump lacks the owners of their pods",
        "operator": "no operator runs that would replace their pods",
        "unlike-replacement": "their new pods differ from those in the dump",
        "unlike-dump": "the copy does not keep them as they are in the dump",
        "absent-object": "the dump lacks objects that decide whether and where their pods run",
        "platform": "nothing shows that their images run on the operating system or architecture of their new nodes",
        "node-files": "nothing shows that their new nodes have the images or files that they need",
        "admission": "the real cluster may refuse or change some requests",
        "unhealthy": "they have problems in the dump that have no effect in the copy",
        "local-data": "their pods moved away from the data on their nodes",
        "stranded": "no node that they could use, or no room for their Jobs, is left",
        "unfinished": "they did not finish, and no expectation is about that",
        "incomplete-step": "a step was rejected or did not finish, so its effect was not tested",
        "unmatched-rule": "a rule matched no pod, so its effect was not tested",
        "volume": "their volumes are not modelled",
        "devices": "the dump lacks the devices that they claim",
        "scheduler": "their scheduler does not run",
        "gates": "nothing opens their scheduling or readiness gates",
        "no-requests": "they request neither cpu nor memory, so they fit anywhere",
        "not-ready": "they have too few ready replicas from the start",
        "job": "these Jobs ended during the simulation",
        "missing-pods": "the dump lacks some of their pods",
        "missing-nodes": "the dump lacks these nodes",
        "namespaces": "other namespaces may be missing",
        "no-budgets": "the dump has no PodDisruptionBudgets",
        "no-quotas": "a quota or policy may refuse the new pods",
        "unread": "some objects could not be read",
        "no-zone": "these nodes lack the label topology.kubernetes.io/zone",
        "no-price": "these nodes have no price",
        "no-workloads": "there are no workloads",
    }
)
"""Maps each reason for which something can't be checked to its explanation. ``--accept`` takes these names."""
OWNER_REASONS: Final = frozenset(("absent-owner", "operator"))
"""With these omissions, even the workload that a pod belongs to is unknown."""
BLOCKING_REASONS: Final = OWNER_REASONS | {"volume", "devices", "scheduler", "gates"}
"""These omissions can keep a pod from being replaced here although it would be in the real cluster."""


class Omission(NamedTuple):
    """Something that the dump or the model lacks. ``reason`` is a key of ``ACCEPTABLE_REASONS``."""

    reason: str
    detail: str = ""


NOTHING_CHECKED: Final = Omission(NOT_TRIED, "nothing that was asked about could be checked")
"""This can't be accepted, so accepting everything else does not give a yes."""


class LedgerEntry(Struct, frozen=True, kw_only=True, rename="camel"):
    """What is known about one pod, node, workload or expectation."""

    subject: str
    """A reference such as ``shop/pod/web-0`` or ``node/worker-1``, the text of an expectation, or ``cluster``."""
    workload: str = ""
    """The workload that a pod belongs to."""
    outcome: Outcome
    """``holds``, ``fails`` or ``unchecked``."""
    reasons: dict[str, str] = {}
    """Maps the name of each reason for a failure, or for not being checked, to its details."""
    accepted: bool = False
    """Whether the verdict disregards this unchecked entry, because it is irrelevant or its reasons were accepted."""
    accepted_reasons: tuple[str, ...] = ()
    """Those of its reasons that were accepted, if others were not."""


class EvidenceLedger:
    """Collects evidence. A failure outweighs an omission, which outweighs evidence that the subject holds."""

    def __init__(self) -> None:
        self._workloads: dict[str, str] = {}
        self._holding: set[str] = set()
        self._failures: dict[str, dict[str, str]] = {}
        self._omissions: dict[str, dict[str, str]] = {}

    def open(self, subject: str, workload: str = "") -> None:
        self._workloads.setdefault(subject, workload)

    def hold(self, subject: str) -> None:
        self.open(subject)
        self._holding.add(subject)

    def fail(self, subject: str, reason: str, detail: str = "") -> None:
        self.open(subject)
        self._failures.setdefault(subject, {}).setdefault(reason, detail)

    def leave_unchecked(self, subject: str, *omissions: Omission) -> None:
        self.open(subject)
        for reason, detail in omissions:
            self._omissions.setdefault(subject, {}).setdefault(reason, detail)

    def close(self, accepted: Collection[str] = ()) -> tuple[LedgerEntry, ...]:
        """Returns one entry for each subject. ``accepted`` names the reasons that the user accepts."""
        return tuple(self._build_entry(subject, {NOT_ASKED, *accepted}) for subject in self._workloads)

    def _build_entry(self, subject: str, accepted: set[str]) -> LedgerEntry:
        workload = self._workloads[subject]
        if failures := self._failures.get(subject):
            return LedgerEntry(subject=subject, workload=workload, outcome="fails", reasons=failures)
        if subject in self._holding and subject not in self._omissions:
            return LedgerEntry(subject=subject, workload=workload, outcome="holds")
        reasons = self._omissions.get(subject, {NOT_TRIED: ""})
        is_accepted = reasons.keys() <= accepted
        return LedgerEntry(
            subject=subject,
            workload=workload,
            outcome="unchecked",
            reasons=reasons,
            accepted=is_accepted,
            accepted_reasons=() if is_accepted else tuple(sorted(reasons.keys() & accepted)),
        )


def overall_outcome(outcomes: Iterable[Outcome]) -> Outcome:
    found = set(outcomes)
    return "fails" if "fails" in found else "holds" if found == {"holds"} else "unchecked"


def compute_verdict(entries: Iterable[LedgerEntry]) -> Outcome:
    """Returns the outcome of a closed ledger. An empty ledger proves nothing."""
    return overall_outcome("holds" if each.accepted else each.outcome for each in entries)


def parse_accepted_reasons(given: str | Iterable[str]) -> frozenset[str]:
    """Returns the reasons in strings such as ``volume,no-zone``. Raises ValueError for an unknown one."""
    texts = [given] if isinstance(given, str) else given
    require_lists("simulate", accept=texts)
    names = frozenset(name for text in texts for name in text.replace(",", " ").split())
    if unknown := sorted(names - ACCEPTABLE_REASONS.keys()):
        raise ValueError(f"{unknown[0]} is not a reason: the choices are {', '.join(ACCEPTABLE_REASONS)}")
    return names
