"""Records which images have programs, so that a node without such a program runs nothing in its place.

Each record is a RuntimeClass, because every kubelet may list those, only administrators may change them, and
backups contain them. Only the user deletes a record: a start without a program does not show that it is obsolete.
"""

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Final

from kube.api.types.node_v1 import RuntimeClass
from kube.apimachinery.errors import ApiError, ignoring_errors, is_already_exists, is_not_found
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.typed import TypedClient
from kube.cri.programs.rules import ImageRule, has_rule, image_name_variants
from kube.cri.wildcard import matches_wildcard

_KEY: Final = "kube-actors.dev/program"
"""The label of all records, and the annotation that holds a record's image pattern."""
_REQUIRED: Final = "programs-required"


class ProgramRecords:
    """Compares the records with the programs of this process. Methods raise ApiError."""

    def __init__(self, rules: Sequence[ImageRule], *, are_required: bool = False) -> None:
        self._rules = rules
        self._own = {f"program-{sha256(each.image.encode()).hexdigest()[:10]}": each.image for each in rules}
        if are_required:
            self._own[_REQUIRED] = "*"

    async def create_missing(self, client: TypedClient, stored: Iterable[RuntimeClass]) -> None:
        for name in sorted(self._own.keys() - {each.metadata.name for each in stored}):
            metadata = ObjectMeta(name=name, labels={_KEY: ""}, annotations={_KEY: self._own[name]})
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
            records = self.select_foreign(await client.list(RuntimeClass))
        except ApiError as error:
            # Real containers must be able to restart while the API server is down.
            if is_not_found(error) or not is_simulated:
                return ""
            raise
        if not is_simulated:
            records.pop(_REQUIRED, None)
        names = [
            name
            for name, pattern in records.items()
            if any(matches_wildcard(pattern, each) for each in image_name_variants(image))
        ]
        if not names:
            return ""
        return (
            f'in this cluster, the image "{image}" needs a program, which this node lacks: '
            f"pass it with programs= or --program. To {'simulate' if is_simulated else 'pull'} the image instead, "
            f"run: kubectl delete runtimeclass {' '.join(names)}"
        )
