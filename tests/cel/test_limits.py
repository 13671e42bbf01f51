"""No expression runs for long, takes much memory, or exhausts the stack."""

import pytest

from kube.cel.environment import CelEnvironment
from kube.cel.errors import CompileError, CostExceeded
from kube.cel.types import DYN, STRING
from tests.work import count_calls

ENVIRONMENT = CelEnvironment({"x": DYN, "text": STRING})
VALUES = {"x": {"list": list(range(2000)), "text": "a" * 1000}, "text": "a" * 1000}
DOUBLED = ".map(a, a + a)" * 30
NESTED = "[[1]]" + ".map(a, [a, a])" * 30
HIDDEN_TYPE = (
    "".join(f"[].all(a{n}, " for n in range(31))
    + " && ".join(f"a{n} == {{a{n + 1}: a{n + 1}}}" for n in range(30))
    + ")" * 31
)


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("(" * 5000 + "1" + ")" * 5000, "expression recursion limit exceeded: 250"),
        ("[" * 5000, "expression recursion limit exceeded: 250"),
        ("true ? 1 : " * 5000 + "1", "expression recursion limit exceeded: 250"),
        (" + ".join(["1"] * 252), "max recursion depth exceeded"),
        ("x" + ".a" * 251, "max recursion depth exceeded"),
        ("x" + "[0]" * 251, "max recursion depth exceeded"),
        ("!(x || x && " * 90 + "x" + ")" * 90, "max recursion depth exceeded"),
        (HIDDEN_TYPE, "the types of the expression are too complex"),
        ("'" + "a" * 100_000 + "'", "expression code point size exceeds limit: size: 100002, limit 100000"),
        ("text.matches('(a{1,100}){1,100}')", "invalid matches argument"),
    ],
    ids=lambda text: text[:20],
)
def test_deep_and_long_texts_are_refused(source, message):
    with pytest.raises(CompileError, match=message):
        ENVIRONMENT.compile(source)


@pytest.mark.parametrize(
    "source",
    [
        " + ".join(["1"] * 251),
        "x" + ".a" * 250,
        " && ".join(["true"] * 2000),
        "!" * 2000 + "true",
        "(" * 249 + "1" + ")" * 249,
        "[" * 249 + "1" + "]" * 249,
        "{1: " * 249 + "1" + "}" * 249,
        "int(" * 249 + "1" + ")" * 249,
        "x ? 1 : " * 249 + "1",
        "!(x || x && " * 89 + "x" + ")" * 89,
    ],
    ids=lambda text: text[:20],
)
def test_what_is_just_within_the_limits_compiles(source):
    ENVIRONMENT.compile(source)


@pytest.mark.long
@pytest.mark.parametrize(
    "source",
    [
        "x.list.all(a, x.list.all(b, true))",
        "x.list.all(a, x.list.filter(b, false) == [])",
        "x.list.map(a, x.list.map(b, 1))",
        f"[text]{DOUBLED}.size() > 0",
        f"[x.text]{DOUBLED}.size() > 0",
        f"[x.list]{DOUBLED}.size() > 0",
        "x.list.all(a, text.matches('a{' + string(a % 900 + 1) + '}'))",
        "text" + ".replace('a', 'aaaaaaaaaa')" * 20 + ".size() > 0",
        "[text, text].map(i, x.list.map(j, text).join(text)).size() > 0",
        "lists.range(1000000000).size() > 0",
        f"{NESTED}.indexOf([]) > 0",
        f"{NESTED}.flatten(30).size() > 0",
        f"'%s'.format([{NESTED}]).size() > 0",
        "lists.range(5000).map(i, [i]).distinct().size() > 0",
    ],
)
def test_an_evaluation_stops_at_its_limits(source):
    with pytest.raises(CostExceeded, match="actual cost limit exceeded"):
        ENVIRONMENT.compile(source).evaluate(VALUES)


def test_lists_that_share_their_elements_are_compared_once():
    assert ENVIRONMENT.compile(f"{NESTED} == {NESTED}").evaluate(VALUES)[0] is True


def test_no_operator_hides_that_the_budget_is_spent():
    program = ENVIRONMENT.compile("x.list.all(i, x.list.exists(j, i == j)) || true")
    with pytest.raises(CostExceeded) as raised:
        program.evaluate(VALUES, 1000)
    assert raised.value.cost > 1000


@pytest.mark.parametrize(
    ("before", "core", "after"),
    [
        ("", "x.?text", ".optMap(a, a)"),
        ("", "x.?text", ".optFlatMap(a, optional.of(a))"),
        ("optional.of(", "1", ").optMap(a, a)"),
        ("x.?text.optFlatMap(a, ", "x.?text", ")"),
        ("", "[1]", ".sortBy(a, a)"),
        ("", "[1]", ".filter(a, true)"),
        ("", "[1]", ".map(a, true, a)"),
        ("", "[1]", ".transformList(i, a, a)"),
        ("", "{1: 1}", ".transformMap(k, a, a)"),
        ("", "{1: 1}", ".transformMapEntry(k, a, {k: a})"),
        ("[1].all(a, ", "true", ")"),
        ("[1].exists(a, ", "true", ")"),
        ("[1].exists_one(a, ", "true", ")"),
        ("[1].sortBy(a, ", "[1]", "[0])"),
        ("", "[]", ".map(a, {a: a})"),
        ("", "optional.none()", ".optMap(a, {a: a})"),
    ],
)
def test_the_work_for_a_macro_does_not_double_with_each_use(before, core, after):
    def run(count):
        ENVIRONMENT.compile(before * count + core + after * count).evaluate(VALUES)

    assert count_calls(run, 24) < 5 * count_calls(run, 12)


@pytest.mark.parametrize(("start", "result"), [("optional.of(0)", 30), ("optional.none()", -1)])
def test_a_long_chain_of_optional_maps_gives_its_result(start, result):
    source = start + ".optMap(a, dyn(a) + 1)" * 30 + ".orValue(-1)"
    assert ENVIRONMENT.compile(source).evaluate(VALUES)[0] == result
