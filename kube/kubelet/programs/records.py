"""Records which images have programs, so that a node without such a program runs nothing in its place.

Each record is a RuntimeClass, because every kubelet may list those, only administrators may change them, and
backups contain them. Only the user deletes a record: a start without a program does not show that it is obsolete.
"""

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Final

from kube.api.types.core_v1 import ContainerStatus, Pod
from kube.api.types.node_v1 import RuntimeClass
from kube.apimachinery.errors import ApiError, ignoring_errors, is_already_exists, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.typed import TypedClient
from kube.cri.programs.rules import ImageRule, has_rule, matches_any_spelling
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.kubelet.container import all_containers

_KEY: Final = "kube-actors.dev/program"
"""The label of all records, and the annotation that holds a record's image pattern."""
_REQUIRED: Final = "programs-required"


class ProgramRecords:
    """Compares the records with the programs of this process. Methods raise ApiError."""

    def __init__(self, rules: Sequence[ImageRule], *, are_required: bool = False) -> None:
        self._are_required = are_required
        self.set_rules(rules)

    def set_rules(self, rules: Sequence[ImageRule]) -> None:
        self._rules = rules
        self._own = {_name_record(each.image): each.image for each in rules}
        if self._are_required:
            self._own[_REQUIRED] = "*"

    def infer_from_pods(self, pods: Iterable[Pod]) -> dict[str, str]:
        """Returns records for the programs that have run in these pods, and that this process lacks."""
        records = {}
        for pod in pods:
            statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
            programs = {each.name for each in statuses if _has_run_program(each)}
            for container in all_containers(pod.spec):
                if container.name in programs and not has_rule(self._rules, container.image):
                    records[_name_record(container.image)] = container.image
        return records

    async def create_missing(
        self, client: TypedClient, stored: Iterable[RuntimeClass], inferred: dict[str, str]
    ) -> None:
        wanted = self._own | inferred
        for name in sorted(wanted.keys() - {each.metadata.name for each in stored}):
            metadata = ObjectMeta(name=name, labels={_KEY: ""}, annotations={_KEY: wanted[name]})
            with ignoring_errors(is_already_exists):
                await client.create(RuntimeClass(metadata=metadata, handler="program"))

    def select_foreign(self, stored: Iterable[RuntimeClass]) -> dict[str, str]:
        """Returns the image patterns of the records that this process would not write, by record name."""
        return {
            each.metadata.name: each.metadata.annotations[_KEY]
            for each in stored
            if _KEY in each.metadata.annotations and each.metadata.name not in self._own
        }

    async def explain_missing_program(self, client: TypedClient, image: str, *, is_simulated: bool) -> str:
        """Returns why a node of this process must not start the image, or an empty string."""
        if has_rule(self._rules, image):
            return ""
        try:
            records = self.select_foreign(await client.list(RuntimeClass, resource_version="0"))
        except ApiError as error:
            # Real containers must be able to restart while the API server is down.
            if is_not_found(error) or not is_simulated:
                return ""
            raise
        if not is_simulated:
            records.pop(_REQUIRED, None)
        names = [name for name, pattern in records.items() if matches_any_spelling(pattern, image)]
        if not names:
            return ""
        return (
            f'in this cluster, the image "{image}" needs a program, which this node lacks: '
            f"pass it with programs= or --program. To {'simulate' if is_simulated else 'pull'} the image instead, "
            f"run: kubectl delete runtimeclass {' '.join(names)}"
        )


def _has_run_program(status: ContainerStatus) -> bool:
    last = status.last_state.terminated
    return PROGRAM_ID_PREFIX in (status.container_id or ("" if last is None else last.container_id))


def _name_record(pattern: str) -> str:
    return f"program-{sha256(pattern.encode()).hexdigest()[:10]}"
