"""Match conditions of authorization webhooks: CEL expressions evaluated against a SubjectAccessReview.

Source of the semantics: k8s.io/apiserver/pkg/authorization/cel.
"""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.admission.types import build_cel_object_type
from kube.apimachinery.field import aggregate_error_messages
from kube.base.cache import memoize
from kube.cel.environment import CelEnvironment, Program
from kube.cel.errors import EvaluationError
from kube.cel.types import STRING, list_of, map_of

_STRING_LIST_TYPE: Final = list_of(STRING)


_REQUIREMENT_LIST_TYPE: Final = list_of(
    build_cel_object_type("SelectorRequirement", key=STRING, operator=STRING, values=_STRING_LIST_TYPE)
)
_REQUEST_CEL_TYPE: Final = build_cel_object_type(
    "SubjectAccessReviewSpec",
    resourceAttributes=build_cel_object_type(
        "ResourceAttributes",
        **dict.fromkeys(("namespace", "verb", "group", "version", "resource", "subresource", "name"), STRING),
        fieldSelector=build_cel_object_type(
            "FieldSelectorAttributes", rawSelector=STRING, requirements=_REQUIREMENT_LIST_TYPE
        ),
        labelSelector=build_cel_object_type(
            "LabelSelectorAttributes", rawSelector=STRING, requirements=_REQUIREMENT_LIST_TYPE
        ),
    ),
    nonResourceAttributes=build_cel_object_type("NonResourceAttributes", path=STRING, verb=STRING),
    user=STRING,
    groups=_STRING_LIST_TYPE,
    extra=map_of(STRING, _STRING_LIST_TYPE),
    uid=STRING,
)


@memoize(256)
def compile_condition(source: str) -> Program:
    """Raises CompileError."""
    return CelEnvironment({"request": _REQUEST_CEL_TYPE}).compile(source)


class ConditionMatcher:
    def __init__(self, conditions: tuple[str, ...]) -> None:
        """Raises CompileError."""
        self._conditions = tuple((source, compile_condition(source)) for source in conditions)

    def matches(self, spec: Mapping[str, Any]) -> tuple[bool, str]:
        """Returns whether all conditions hold for a SubjectAccessReview spec, and an error message if
        evaluation failed.
        """
        errors = []
        for source, program in self._conditions:
            try:
                found, _ = program.evaluate({"request": spec})
            except EvaluationError as error:
                errors.append(f"cel evaluation error: expression '{source}' resulted in error: {error}")
                continue
            if not found:
                return False, ""
        return not errors, aggregate_error_messages(errors)
