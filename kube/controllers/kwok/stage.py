"""The schema of a ``kwok.x-k8s.io/v1alpha1`` Stage.

Names and semantics follow pkg/apis/v1alpha1/stage_types.go in kubernetes-sigs/kwok.
"""

from collections.abc import Mapping
from typing import Final, Literal

from msgspec import Struct

from kube.apimachinery.meta.struct import EMPTY_MAP

RESOURCE: Final = ("kwok.x-k8s.io", "v1alpha1", "stages")


class JqQuerySpec(Struct, frozen=True):
    """A jq query in a KWOK Stage. A selector condition uses ``key``, ``operator`` and ``values``. A computed
    value uses ``expression``.
    """

    expression: str = ""
    key: str = ""
    operator: str = ""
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
    operator: str = ""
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
    type: Literal["json", "merge", "strategic", "apply", ""] = ""


class StageStep(Struct, frozen=True):
    event: StageEvent | None = None
    finalizers: StageFinalizerChanges | None = None
    delete: bool = False
    patch: StagePatch | None = None
    apply: StagePatch | None = None
    """The template of a separate object that this step creates or updates."""


class StageNext(Struct, frozen=True, rename="camel"):
    """The ``next`` field of a KWOK Stage, which is the older alternative to its ``steps`` field."""

    event: StageEvent | None = None
    finalizers: StageFinalizerChanges | None = None
    delete: bool = False
    patches: tuple[StagePatch, ...] = ()
    status_template: str = ""
    status_subresource: str = "status"

    @property
    def steps(self) -> tuple[StageStep, ...]:
        patches = self.patches
        if self.status_template:
            patches = (StagePatch(self.status_template, "status", self.status_subresource), *patches)
        first = StageStep(self.event, self.finalizers, self.delete)
        return (first, *([] if self.delete else [StageStep(patch=patch) for patch in patches]))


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
        return (*(() if self.next is None else self.next.steps), *self.steps)


class Stage(Struct, frozen=True):
    name: str
    spec: StageSpec
