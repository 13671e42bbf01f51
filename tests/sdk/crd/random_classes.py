"""Generates custom resource classes, and JSON values for them, from a seed."""

import copy
import datetime as dt
import enum
import uuid
from collections.abc import Callable
from random import Random
from typing import Annotated, Any, Literal, NamedTuple

import msgspec
from msgspec import Meta

from kube import CustomResource, Model, list_type
from kube.api.types.core_v1 import PodTemplateSpec, ResourceRequirements
from kube.apimachinery.meta.v1 import Condition, LabelSelector
from kube.apimachinery.serializer import dec_hook
from kube.types import Duration, Quantity, Time


class Shape(NamedTuple):
    """A type, and a function that draws JSON values which the type must accept."""

    annotation: Any
    draw: Callable[[Random], Any]


def of(annotation: Any, *values: Any) -> Shape:
    return Shape(annotation, lambda rng: copy.deepcopy(rng.choice(values)))


class Color(enum.Enum):
    RED = "red"
    GREEN = "green"


NOON = "2026-01-31T12:00:00Z"
CONTAINER = {"name": "a", "ports": [{"containerPort": 80}], "resources": {"limits": {"cpu": "1"}}}
LEAVES = [
    of(bool, True, False),
    of(int, 0, -1, 2**63 - 1, -(2**63)),
    of(Annotated[int, Meta(ge=0, le=20)], 0, 20),
    of(Annotated[int, Meta(gt=0, lt=20)], 1, 19),
    of(Annotated[int, Meta(multiple_of=5)], 0, -5, 20),
    of(float, 0.5, -3, 1e300),
    of(Annotated[float, Meta(gt=0, le=1)], 0.5, 1),
    of(str, "", "a", "\u00e9\n"),
    of(Annotated[str, Meta(min_length=1, max_length=3)], "a", "\U0001f600\u00e9\u00e9"),
    of(Annotated[str, Meta(pattern="^[a-z]+$")], "a", "red"),
    of(Annotated[str, Meta(pattern=r"\d")], "a1", "20"),
    of(Literal["a", "red"], "a", "red"),
    of(Literal[1, 20], 1, 20),
    of(list[Color | None], ["red", None]),
    of(Color, "red", "green"),
    of(int | str, 1, "50%"),
    of(Annotated[int, Meta(ge=1)] | Annotated[str, Meta(max_length=3)], 1, "50%"),
    of(bytes, "YQ==", "YWJj"),
    of(dt.datetime, NOON, "2026-01-31T12:00:00.5+01:00"),
    of(dt.date, "2024-02-29"),
    of(uuid.UUID, "123e4567-e89b-12d3-a456-426614174000"),
    of(Time, NOON),
    of(Quantity, "1Gi", "0.5", 2, "1e3"),
    of(Duration, "1h30m", "0", "1.5s"),
    of(dict[str, Any], {}, {"a": [1, None, {"b": None}]}),
    of(Annotated[list[str], list_type("set")], [], ["a", "b"]),
    of(frozenset[int], [], [1, 2]),
    of(LabelSelector, {}, {"matchExpressions": [{"key": "a", "operator": "Exists"}]}),
    of(ResourceRequirements, {"limits": {"cpu": "500m"}, "claims": [{"name": "a"}]}),
    of(
        list[Condition],
        [{"type": "A", "status": "True", "lastTransitionTime": NOON, "reason": "B", "message": ""}],
    ),
    of(PodTemplateSpec, {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [CONTAINER]}}),
]
ODD_VALUES = [
    *("2026-01-31t12:00:00z", "2026-01-31T12:00:00,5Z", "2026-01-31T12:00:00+25:00", "0000-01-01T00:00:00Z"),
    *(
        "123e4567e89b-12d3-a456-426614174000",
        "1e",
        "+.5Ki",
        "1e999999999999",
        "-1\u00b5s",
        "YQ==\n",
    ),
    *(
        None,
        True,
        0,
        1,
        -1,
        5,
        20,
        21,
        0.5,
        1.0,
        20.0,
        2**31,
        2**63,
        1e19,
        [],
        {},
        [None],
        [1, 1],
        {"a": None},
    ),
    *("", "a", "A", "red", "abcd", "a\n", "1", "\u0661", "1Gi", "1 Gi", "1h", "1d", "YQ", "YQ==", "True"),
    *(
        NOON,
        "2026-02-30T12:00:00Z",
        "2026-01-31T12:00:00",
        "2026-01-31 12:00:00Z",
        "2026-01-31",
        "2025-02-29",
    ),
]


def draw_shape(rng: Random, depth: int) -> Shape:
    kind = rng.choice(["leaf"] * 4 + ["list", "map", "keyed", "model"] if depth else ["leaf"])
    if kind == "leaf":
        return rng.choice(LEAVES)
    if kind == "model":
        return draw_model(rng, depth - 1)
    if kind == "keyed":
        item = draw_model(rng, depth - 1, key="name")
        return Shape(
            Annotated[list[item.annotation], list_type("map", "name")],
            lambda rng: [{**item.draw(rng), "name": name} for name in "ab"[: rng.randint(0, 2)]],
        )
    item = maybe_optional(rng, draw_shape(rng, depth - 1))
    least = rng.randint(0, 1)
    limits = Meta(min_length=least, max_length=2)
    if kind == "map":
        return Shape(
            Annotated[dict[str, item.annotation], limits],
            lambda rng: {key: item.draw(rng) for key in "ab"[: rng.randint(least, 2)]},
        )
    return Shape(
        Annotated[tuple[item.annotation, ...], limits],
        lambda rng: [item.draw(rng) for _ in range(rng.randint(least, 2))],
    )


def maybe_optional(rng: Random, shape: Shape) -> Shape:
    if rng.random() < 0.75:
        return shape
    return Shape(shape.annotation | None, lambda rng: None if rng.random() < 0.3 else shape.draw(rng))


def draw_model(rng: Random, depth: int, key: str = "") -> Shape:
    shapes = {
        f"field_{letter}": maybe_optional(rng, draw_shape(rng, depth))
        for letter in "abcd"[: rng.randint(1, 4)]
    }
    defaults = {
        name: msgspec.json.decode(
            msgspec.json.encode(shape.draw(rng)), type=shape.annotation, dec_hook=dec_hook
        )
        for name, shape in shapes.items()
        if rng.random() < 0.4
    }
    namespace = {name: msgspec.field(default_factory=lambda it=it: it) for name, it in defaults.items()}
    annotations = {name: shape.annotation for name, shape in shapes.items()} | ({key: str} if key else {})
    cls = type(Model)("Part", (Model,), {"__module__": __name__, "__annotations__": annotations, **namespace})

    def draw(rng: Random) -> dict[str, Any]:
        given = (name for name in shapes if name not in defaults or rng.random() < 0.6)
        return {f"field{name[-1].upper()}": shapes[name].draw(rng) for name in given}

    return Shape(cls, draw)


def build_class(name: str, spec: Any) -> type[CustomResource]:
    namespace = {"__module__": __name__, "__annotations__": {"spec": spec}}
    return type(Model)(name, (CustomResource,), namespace, group="example.com")


def mutate(rng: Random, value: Any) -> Any:
    """Returns the value with one random change, which may or may not make it invalid."""
    if not (value and isinstance(value, dict | list)) or rng.random() < 0.1:
        return rng.choice(ODD_VALUES)
    changed = copy.copy(value)
    key = rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
    if (luck := rng.random()) < 0.1:
        del changed[key]
    elif luck < 0.2:
        changed = {**value, "other": value[key]} if isinstance(value, dict) else [*value, value[key]]
    else:
        changed[key] = mutate(rng, value[key])
    return changed
