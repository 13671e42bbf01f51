"""The schema of a ``kwok.x-k8s.io/v1alpha1`` Stage.

Names and semantics follow pkg/apis/v1alpha1/stage_types.go in kubernetes-sigs/kwok.
"""

from collections.abc import Mapping
from typing import Any, Final, Literal

from msgspec import Struct

from kube.apimachinery.meta.struct import EMPTY_MAP

RESOURCE: Final = ("kwok.x-k8s.io", "v1alpha1", "stages")
_Operator = Literal["In", "NotIn", "Exists", "DoesNotExist", ""]


class JqQuerySpec(Struct, frozen=True):
    """A jq query in a KWOK Stage. A selector condition uses ``key``, ``operator`` and ``values``. A computed
    value uses ``expression``.
    """

    expression: str = ""
    key: str = ""
    operator: _Operator = ""
    values: tuple[str, ...] = ()


class CelExpressionSpec(Struct, frozen=True):
    expression: str


class ExpressionFrom(Struct, frozen=True, rename="camel"):
    cel: CelExpressionSpec | None = None
    jq: JqQuerySpec | None = None
    expression_from: str = ""
    """The legacy form of the ``jq`` field."""


class MatchExpression(Struct, frozen=True):
    """One condition in the selector of a KWOK Stage. Older Stages set ``key``, ``operator`` and ``values``
    directly instead of inside the ``jq`` field.
    """

    cel: CelExpressionSpec | None = None
    jq: JqQuerySpec | None = None
    key: str = ""
    operator: _Operator = ""
    values: tuple[str, ...] = ()

    @property
    def as_jq_requirement(self) -> JqQuerySpec:
        return self.jq or JqQuerySpec(key=self.key, operator=self.operator, values=self.values)


class StageSelector(Struct, frozen=True, rename="camel"):
    match_labels: Mapping[str, str] = EMPTY_MAP
    match_annotations: Mapping[str, str] = EMPTY_MAP
    match_expressions: tuple[MatchExpression, ...] = ()


class StageDelay(Struct, frozen=True, rename="camel"):
    """The delay before a KWOK Stage runs. The "jitter duration" is an upper bound.

    A duration of 2 s with a jitter duration of 5 s gives a random 2 to 5 s. With a jitter duration of 1 s, it
    gives 1 s.
    """

    duration_milliseconds: int | None = None
    duration_from: ExpressionFrom | None = None
    jitter_duration_milliseconds: int | None = None
    jitter_duration_from: ExpressionFrom | None = None


class StageEvent(Struct, frozen=True):
    type: str = ""
    reason: str = ""
    message: str = ""


class FinalizerItem(Struct, frozen=True):
    value: str = ""


class StageFinalizerChanges(Struct, frozen=True):
    add: tuple[FinalizerItem, ...] = ()
    remove: tuple[FinalizerItem, ...] = ()
    empty: bool = False


class StagePatch(Struct, frozen=True):
    """A templated patch. ``root`` is the field under which the rendered template is placed."""

    template: str = ""
    root: str = ""
    subresource: str = ""
    type: Literal["json", "merge", "strategic", ""] = ""
    impersonation: Any = None


class StageApply(Struct, frozen=True):
    """The template of a separate object. It is created, or patched with ``type`` if it exists."""

    template: str = ""
    subresource: str = ""
    type: Literal["apply", "merge", "strategic", ""] = ""
    impersonation: Any = None


class StageStep(Struct, frozen=True):
    event: StageEvent | None = None
    finalizers: StageFinalizerChanges | None = None
    delete: bool = False
    patch: StagePatch | None = None
    apply: StageApply | None = None


class StageNext(Struct, frozen=True, rename="camel"):
    """The ``next`` field of a KWOK Stage, which is the older alternative to its ``steps`` field."""

    event: StageEvent | None = None
    finalizers: StageFinalizerChanges | None = None
    delete: bool = False
    patches: tuple[StagePatch, ...] = ()
    status_template: str = ""
    status_subresource: str = "status"
    status_patch_as: Any = None

    @property
    def steps(self) -> tuple[StageStep, ...]:
        patches = self.patches
        if self.status_template and not patches:
            patches = (
                StagePatch(self.status_template, "status", self.status_subresource, "", self.status_patch_as),
            )
        last = (StageStep(delete=True),) if self.delete else ()
        return (StageStep(self.event, self.finalizers), *(StageStep(patch=each) for each in patches), *last)


class ResourceRef(Struct, frozen=True, rename={"api_group": "apiGroup"}):
    kind: str
    api_group: str = "v1"
    """The group and version, such as ``apps/v1``."""


class StageSpec(Struct, frozen=True, rename="camel"):
    resource_ref: ResourceRef
    selector: StageSelector | None = None
    """A Stage without a selector matches no objects."""
    weight: int = 0
    weight_from: ExpressionFrom | None = None
    delay: StageDelay = StageDelay()
    next: StageNext | None = None
    steps: tuple[StageStep, ...] = ()
    immediate_next_stage: bool = False

    @property
    def all_steps(self) -> tuple[StageStep, ...]:
        """The steps to run. After a deletion, only events are recorded."""
        steps = self.steps or (() if self.next is None else self.next.steps)
        end = next((index + 1 for index, each in enumerate(steps) if each.delete), len(steps))
        return (*steps[:end], *(StageStep(each.event) for each in steps[end:]))


class Stage(Struct, frozen=True):
    name: str
    spec: StageSpec
