"""`x-kubernetes-validations` in definitions and for objects, with the errors of Kubernetes 1.36."""

from typing import Any

import msgspec
import pytest

from kube.api.apiextensions.rule_evaluation import RuleValidator
from kube.api.apiextensions.schema_rules import validate_schema
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.api.validation_base.field import Field

Json = dict[str, Any]
TEXT = {"type": "string"}
NUMBER = {"type": "integer"}
BUDGET = (
    "exceeds budget by factor of more than 100x (try simplifying the rule, or adding maxItems, maxProperties, and "
    "maxLength where arrays, maps, and strings are declared)"
)
TOTAL = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"


def rules(*sources: str | Json) -> Json:
    return {
        "x-kubernetes-validations": [{"rule": rule} if isinstance(rule, str) else rule for rule in sources]
    }


def object_of(*sources: str | Json, **properties: Json) -> Json:
    return {"type": "object", "properties": properties, **(rules(*sources) if sources else {})}


def list_of(items: Json, *sources: str | Json, **more: Any) -> Json:
    return {"type": "array", "items": items, **more, **(rules(*sources) if sources else {})}


def schema_of(spec: Json) -> JSONSchemaProps:
    return msgspec.json.decode(msgspec.json.encode(object_of(spec=spec)), type=JSONSchemaProps)


def invalid(rule: str, detail: str) -> str:
    """Returns upstream's error about a rule."""
    escaped = rule.replace(">", "\\u003e")
    shown = f'{{"Rule":"{escaped}","Message":"","MessageExpression":"","Reason":null,"FieldPath":"","OptionalOldSelf":null}}'
    return f"rule: Invalid value: {shown}: {detail}"


@pytest.mark.parametrize(
    ("source", "errors"),
    [
        ("self.a == 'x' && self.n > 1", []),
        (
            {
                "rule": "self.n > 1",
                "reason": "FieldValueForbidden",
                "fieldPath": ".a",
                "messageExpression": "self.a",
            },
            [],
        ),
        (
            "self.a > self.n",
            [
                invalid(
                    "self.a > self.n",
                    "compilation failed: ERROR: <input>:1:8: found no matching overload for '_>_' applied to "
                    "'(string, int)'\n | self.a > self.n\n | .......^",
                )
            ],
        ),
        ("self.a", [invalid("self.a", "cel expression must evaluate to a bool")]),
        (" ", ["rule: Required value: rule is not specified"]),
        (
            {"rule": "self.n > 1", "message": " "},
            ['message: Invalid value: " ": must be non-empty if specified'],
        ),
        ("self.n >\n 1", ["message: Required value: message must be specified if rule contains line breaks"]),
        (
            {"rule": "self.n > 1", "reason": "Because"},
            [
                (
                    'reason: Unsupported value: "Because": supported values: "FieldValueDuplicate", "FieldValueForbidden", '
                    '"FieldValueInvalid", "FieldValueRequired"'
                )
            ],
        ),
        ({"rule": "self.n > 1", "fieldPath": ".z"}, ['fieldPath: Invalid value: ".z": must be a valid path']),
        (
            {"rule": "self.n > 1", "optionalOldSelf": True},
            ["optionalOldSelf: Invalid value: true: may not be set if oldSelf is not used in rule"],
        ),
    ],
)
def test_the_cel_rules_of_a_crd_are_validated(source: str | Json, errors: list[str]) -> None:
    field = Field()
    validate_schema(schema_of(object_of(source, a=TEXT, n=NUMBER)), field, has_status=False)
    assert [str(error) for error in field.errors] == [
        f"properties[spec].x-kubernetes-validations[0].{error}" for error in errors
    ]


def test_rules_have_a_cost_budget() -> None:
    rule = "self.all(x, x.startsWith('a'))"
    field = Field()
    schema = schema_of(object_of(a=list_of(list_of(TEXT, rule)), b=list_of(TEXT, rule, maxItems=10)))
    validate_schema(schema, field, has_status=False)
    place = "properties[spec].properties[a].items.x-kubernetes-validations[0].rule"
    assert [str(error) for error in field.errors] == [
        f"{place}: Forbidden: estimated rule cost {BUDGET}",
        f"{place}: Forbidden: {TOTAL}",
        f"[]: Forbidden: x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema {BUDGET}",
    ]


def test_elements_without_keys_have_no_old_value() -> None:
    field = Field()
    element = object_of("self == oldSelf", a=TEXT)
    validate_schema(schema_of(object_of(a=list_of(element, maxItems=9))), field, has_status=False)
    detail = "oldSelf cannot be used on the uncorrelatable portion of the schema within properties[spec].properties[a]"
    assert [error.detail for error in field.errors] == [detail]


def test_a_rule_is_compiled_if_no_schema_inside_its_own_has_errors() -> None:
    wrong, rule = {"type": "string", "uniqueItems": True}, "self == 1"
    field = Field()
    sound, faulty = object_of(rule, a=TEXT), object_of(rule, b=wrong)
    validate_schema(schema_of(object_of(sound=sound, faulty=faulty)), field, has_status=False)
    assert [error.field.split("[")[2] for error in field.errors] == [
        "faulty].properties",
        "sound].x-kubernetes-validations",
    ]


KEYED = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["n"]}
SET = {"x-kubernetes-list-type": "set"}
TIME = {"type": "string", "format": "date-time"}
OPTIONAL = {"rule": "!oldSelf.hasValue() || oldSelf.value().a == self.a", "optionalOldSelf": True}
REQUIRED = {"rule": "self.n > 1", "reason": "FieldValueRequired", "fieldPath": ".n", "message": "more"}


@pytest.mark.parametrize(
    ("spec", "new", "old", "errors"),
    [
        (object_of("self.a == 'x'", a=TEXT), {"a": "x"}, None, []),
        (object_of("self.a == 'x'", a=TEXT), {"a": "y"}, None, ["spec: Invalid value: failed rule: self.a == 'x'"]),
        (object_of("self.a == 'x'", a=TEXT), {}, None, ['spec: Invalid value: "object": no such key: a evaluating rule: self.a == \'x\'']),
        (object_of({"rule": "self.n > 1", "messageExpression": "'n is %d'.format([self.n])"}, n=NUMBER), {"n": 1}, None, ["spec: Invalid value: n is 1"]),
        (object_of(REQUIRED, n=NUMBER), {"n": 1}, None, ["spec.n: Required value: more"]),
        (object_of("self.a == oldSelf.a", a=TEXT), {"a": "x"}, None, []),
        (object_of("self.a == oldSelf.a", a=TEXT), {"a": "x"}, {"a": "y"}, ["spec: Invalid value: failed rule: self.a == oldSelf.a"]),
        (object_of(OPTIONAL, a=TEXT), {"a": "x"}, None, []),
        (object_of(OPTIONAL, a=TEXT), {"a": "x"}, {"a": "y"}, [f"spec: Invalid value: failed rule: {OPTIONAL['rule']}"]),
        (object_of(a={**TEXT, **rules("self != 'x'")}), {"a": "x"}, None, ['spec.a: Invalid value: "x": failed rule: self != \'x\'']),
        (object_of(a={**TEXT, **rules("self != 'x'")}, b=TEXT), {"a": "x", "b": "1"}, {"a": "x", "b": "2"}, []),
        (
            object_of(l=list_of(object_of("self.v >= oldSelf.v", n=TEXT, v=NUMBER), **KEYED)),
            {"l": [{"n": "b", "v": 1}, {"n": "a", "v": 1}]},
            {"l": [{"n": "a", "v": 1}, {"n": "b", "v": 2}]},
            ["spec.l[0]: Invalid value: failed rule: self.v >= oldSelf.v"],
        ),
        (
            object_of("self.s == ['b', 'a'] && self.s + ['a', 'c'] == ['a', 'b', 'c']", s=list_of(TEXT, **SET)),
            {"s": ["a", "b"]},
            None,
            [],
        ),
        (object_of("self.t < timestamp('2020-01-01T00:00:00Z')", t=TIME), {"t": "2020-01-01T00:00:00+01:00"}, None, []),
        (object_of("self.l.all(x, x.foo__dash__bar == x.namespace)", l=list_of(object_of(**{"foo-bar": TEXT, "namespace": TEXT}))), {"l": [{"foo-bar": "a", "namespace": "a"}]}, None, []),
        (object_of("!has(self.a)", a={**TEXT, "nullable": True}), {"a": None}, None, []),
        ({"type": "object", "items": object_of("self.n > 1", n=NUMBER)}, [{"n": 0}], None, ['spec[0]: Invalid value: "object": rule compiler initialization error: failed to convert to declType for CEL validation rules']),
        ({"type": "object", "items": object_of("self.n > 1", n=NUMBER)}, {"a": {"n": 0}}, None, []),
        (object_of("self.p > 5", p={"x-kubernetes-int-or-string": True}), {"p": 6}, None, []),
        (object_of("self.f / 2.0 == 0.5", f={"type": "number"}), {"f": 1}, None, []),
    ],
)  # fmt: skip
def test_cel_rules_are_evaluated_against_objects(
    spec: Json, new: Json, old: Json | None, errors: list[str]
) -> None:
    validator = RuleValidator.from_schema(schema_of(spec))
    assert validator is not None
    field = Field()
    validator.validate({"spec": new}, old and {"spec": old}, field)
    assert [str(error) for error in field.errors] == errors


def test_an_error_in_an_unchanged_part_is_a_warning() -> None:
    validator = RuleValidator(schema_of(object_of(a={**TEXT, **rules("self != 'x'")})))
    field = Field()
    validator.validate({"spec": {"a": "x"}}, {"spec": {"a": "x"}}, field)
    assert (field.errors, field.warnings) == ([], ["spec.a: Invalid value: \"x\": failed rule: self != 'x'"])


def test_no_more_rules_run_when_the_budget_is_spent() -> None:
    validator = RuleValidator(schema_of(list_of({**NUMBER, **rules("[1, 2].all(x, x > self)")})))
    field = Field()
    validator.validate({"spec": [0] * 10}, None, field, budget=50)
    detail = "validation failed due to running out of cost budget, no further validation rules will be run"
    assert [error.detail for error in field.errors] == [detail]


def test_a_schema_without_rules_needs_no_validator() -> None:
    assert RuleValidator.from_schema(schema_of(object_of(a=TEXT))) is None
