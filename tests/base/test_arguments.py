"""Arguments are checked against their annotations."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path, PurePath
from typing import Any, Literal

import pytest

from kube.base.arguments import check_argument_types, coerce_argument


def taken(form: Any, value: Any) -> Any:
    return coerce_argument(
        "f", inspect.Parameter("a", inspect.Parameter.KEYWORD_ONLY, annotation=form), value, {}
    )


@pytest.mark.parametrize(
    ("form", "value"),
    [
        (float, 3),
        (bool, 1),
        (Path | None, PurePath("a")),
        (Sequence[str], {"a"}),
        (Sequence[str], "*"),
        (tuple[str, int], ["a", 1]),
        (Literal["a"], "b"),
        (str | Any, 3),
        ("Quoted", 3),
    ],
)
def test_a_valid_value_is_passed_on(form: Any, value: Any) -> None:
    assert taken(form, value) is value


@pytest.mark.parametrize(
    ("form", "value", "message"),
    [
        (bool, "no", "a: pass bool, not str"),
        (int | None, 1.5, "a: pass int, not float"),
        (int, None, "a: pass int, not NoneType"),
        (Sequence[str], "word", "a: pass a list, not str"),
        (str | Sequence[str], ["a", 1], "a[1]: pass str, not int"),
        (Mapping[str, int], {"secret": "1"}, "the values of a: pass int, not str"),
        (Callable[[], int] | Path, 3, "a: pass a function or a path, not int"),
    ],
)
def test_an_invalid_value_is_rejected_with_what_to_pass(form: Any, value: Any, message: str) -> None:
    with pytest.raises(TypeError) as error:
        taken(form, value)
    assert str(error.value) == f"f: {message}"


def test_a_class_checks_and_converts_for_its_inherited_methods_too() -> None:
    class Base:
        def page(self, name: str = "", *, limit: int = 0) -> tuple[str, int]:
            return name, limit

    @check_argument_types(limit=int)
    class Derived(Base):
        async def wait(self, seconds: float) -> None: ...

    assert Derived().page(None, limit="2") == ("", 2)
    with pytest.raises(TypeError, match=r"Derived\.page: limit: pass int, not str"):
        Derived().page(limit="all")
    assert inspect.iscoroutinefunction(Derived.wait)
