"""The evidence from one run: its measurements, its final state, and the fate of the input's pods. Does no I/O."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from msgspec import Struct

from kube.api.types.core_v1 import Node, Pod
from kube.scenarios.coverage import Coverage, InputPod, is_movable
from kube.scenarios.ledger import BLOCKING_REASONS, OWNER_REASONS, EvidenceLedger, Omission
from kube.scenarios.result import ScenarioResult, StepResult


class Trial(Struct, frozen=True, kw_only=True):
    result: ScenarioResult
    input_nodes: Sequence[Node]
    input_pods: Sequence[InputPod]
    omissions: Sequence[tuple[str, Omission]]
    """(subject, omission) pairs that concern the dump as a whole, or workloads whose pods it lacks."""
    added_workloads: Mapping[str, Sequence[Omission]]
    """The omissions of the workloads that the scenario adds."""
    has_drains: bool
    nodes: Sequence[Node]
    """The nodes at the end. ``pods`` are the pods at that time."""
    pods: Sequence[Pod]
    pods_by_workload: Mapping[str, Sequence[Pod]]
    placed: Counter[str]
    """The number of active pods of each workload that have a node at the end."""
    changed: Mapping[str, float]
    """The time of the last step that applied or scaled each object."""
    unfinished: Mapping[str, str]
    """Says for each unfinished rollout, and each Job that failed or never started, what is wrong."""
    unstarted_jobs: Mapping[str, float]
    """For how many seconds each Job has waited that never had a pod on a node."""
    unmatched_rules: Sequence[str]
    """Describes each rule in ``pods`` or ``images`` that had no effect."""
    coverage: Coverage

    def open_ledger(self, irrelevant: Collection[str] = ()) -> EvidenceLedger:
        """Returns a ledger with an entry for each pod and node of the input, and with the omissions of the
        dump, except for those whose reasons are ``irrelevant``.
        """
        ledger = EvidenceLedger()
        for node in self.input_nodes:
            ledger.open(f"node/{node.metadata.name}")
        for each in self.input_pods:
            ledger.open(each.subject, each.workload)
        for subject, omission in self.omissions:
            if omission.reason not in irrelevant:
                ledger.leave_unchecked(subject, omission)
        return ledger

    def omissions_by_workload(self, reasons: Collection[str]) -> dict[str, Omission]:
        """Maps the name under which a workload is measured to one of its pods' omissions with these reasons."""
        return {
            each.tracked_as: omission
            for each in self.input_pods
            for omission in reversed(each.omissions)
            if omission.reason in reasons
        }

    def find_drain_excuse(self, step: StepResult) -> Omission | None:
        """Returns the omission that may have kept a drain or a removal from completing, if there is one."""
        blocking = self.omissions_by_workload(BLOCKING_REASONS)
        if suspects := {step.blocker, *(each.name for each in step.impacts if not each.recovered)} - {""}:
            return blocking[min(suspects)] if suspects <= blocking.keys() else None
        on_node = (
            each
            for each in self.input_pods
            if step.node and each.pod.spec.node_name == step.node and is_movable(each.pod)
        )
        return next((one for each in on_node for one in each.omissions if one.reason in OWNER_REASONS), None)
