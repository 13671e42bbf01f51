"""The patterns of a CRD are compiled once, however large they are and whatever the cache holds."""

import pytest
import re2

from kube.api.apiextensions.rule_evaluation import RuleValidator
from kube.api.apiextensions.schema import StructuralSchema
from kube.api.apiextensions.validation import SchemaErrors, validate
from kube.api.types.apiextensions_v1 import JSONSchemaProps, ValidationRule
from kube.api.validation_base.field import Field
from kube.base.cache import clear_memoized_caches


def test_further_values_compile_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    rules = (r"self.matches(r'^\pL{1,200}$')", r"self.find(r'\pL{1,201}') == self")
    source = JSONSchemaProps(
        type="string",
        pattern=r"^[\p{L}\p{Z}]{0,256}$",
        x_kubernetes_validations=tuple(ValidationRule(rule=rule) for rule in rules),
    )
    schema, validator = StructuralSchema(source), RuleValidator.from_schema(source, is_root=False)
    assert validator is not None

    def count_errors(value: str) -> int:
        errors, place = SchemaErrors(""), Field("spec")
        validate(value, schema, "", errors)
        validator.validate(value, None, place)
        return len(errors) + len(place.errors)

    assert count_errors("größe") == 0
    clear_memoized_caches()
    monkeypatch.delattr(re2, "compile")
    assert count_errors("漢字") == 0
    assert count_errors("€") == 3
