"""The schema of a ``kwok.x-k8s.io/v1alpha1`` Stage.

Names and semantics follow pkg/apis/v1alpha1/stage_types.go in kubernetes-sigs/kwok.
"""

from collections.abc import Mapping
from typing import Final, Literal

from msgspec import Struct

from kube.apimachinery.meta.struct import EMPTY_MAP

RESOURCE: Final = ("kwok.x-k8s.io", "v1alpha1", "stages")


class JQ(Struct, frozen=True):
    """A jq query, which is either a condition (``key``) or the source of a value (``expression``)."""

    expression: str = ""
    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()


class CEL(Struct, frozen=True):
    expression: str


class ExpressionFrom(Struct, frozen=True, rename="camel"):
    cel: CEL | None = None
    jq: JQ | None = None
    expression_from: str = ""
    """The legacy form of the ``jq`` field."""


class MatchExpression(Struct, frozen=True):
    """A selector condition. ``key``, ``operator`` and ``values`` are the legacy form of the ``jq`` field."""

    cel: CEL | None = None
    jq: JQ | None = None
    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()

    @property
    def condition(self) -> JQ:
        return self.jq or JQ(key=self.key, operator=self.operator, values=self.values)


class Selector(Struct, frozen=True, rename="camel"):
    match_labels: Mapping[str, str] = EMPTY_MAP
    match_annotations: Mapping[str, str] = EMPTY_MAP
    match_expressions: tuple[MatchExpression, ...] = ()


class Delay(Struct, frozen=True, rename="camel"):
    """The delay before a Stage runs, chosen at random between the duration and the jitter duration. If the
    jitter duration is the shorter of the two, it is used as is.
    """

    duration_milliseconds: int | None = None
    duration_from: ExpressionFrom | None = None
    jitter_duration_milliseconds: int | None = None
    jitter_duration_from: ExpressionFrom | None = None


class StageEvent(Struct, frozen=True):
    type: str = ""
    reason: str = ""
    message: str = ""


class Finalizer(Struct, frozen=True):
    value: str = ""


class Finalizers(Struct, frozen=True):
    add: tuple[Finalizer, ...] = ()
    remove: tuple[Finalizer, ...] = ()
    empty: bool = False


class StagePatch(Struct, frozen=True):
    """A templated patch. ``root`` is the field under which the rendered template is placed."""

    template: str = ""
    root: str = ""
    subresource: str = ""
    type: Literal["json", "merge", "strategic", "apply", ""] = ""


class Step(Struct, frozen=True):
    event: StageEvent | None = None
    finalizers: Finalizers | None = None
    delete: bool = False
    patch: StagePatch | None = None
    apply: StagePatch | None = None
    """A template for another complete object, which is created or updated."""


class StageNext(Struct, frozen=True, rename="camel"):
    """The legacy form of a Stage's ``steps``."""

    event: StageEvent | None = None
    finalizers: Finalizers | None = None
    delete: bool = False
    patches: tuple[StagePatch, ...] = ()
    status_template: str = ""
    status_subresource: str = "status"

    @property
    def steps(self) -> tuple[Step, ...]:
        patches = self.patches
        if self.status_template:
            patches = (StagePatch(self.status_template, "status", self.status_subresource), *patches)
        first = Step(self.event, self.finalizers, self.delete)
        return (first, *([] if self.delete else [Step(patch=patch) for patch in patches]))


class ResourceRef(Struct, frozen=True, rename={"api_group": "apiGroup"}):
    kind: str
    api_group: str = "v1"
    """The group and version, such as ``apps/v1``."""


class StageSpec(Struct, frozen=True, rename="camel"):
    resource_ref: ResourceRef
    selector: Selector | None = None
    """A Stage without a selector matches no objects."""
    weight: int = 0
    weight_from: ExpressionFrom | None = None
    delay: Delay = Delay()
    next: StageNext | None = None
    steps: tuple[Step, ...] = ()
    immediate_next_stage: bool = False

    @property
    def all_steps(self) -> tuple[Step, ...]:
        return (*(() if self.next is None else self.next.steps), *self.steps)


class Stage(Struct, frozen=True):
    name: str
    spec: StageSpec
