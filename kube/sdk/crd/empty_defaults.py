"""Makes an absent list or map empty for the CEL rules that read it, as it is for the class.

Other lists and maps get no default. The field manager that creates an object owns its defaulted fields, so
another field manager would get a conflict when it first applies them.
"""

import re
from typing import Any, Final

from kube.api.json_schema.builder import Schema

EMPTY_DEFAULT: Final = "empty default"
"""A temporary key in the schema of a field whose default is an empty list or map."""


def resolve_empty_defaults(schema: Schema, name: str = "", outer_rules: str = "") -> None:
    """Replaces each ``EMPTY_DEFAULT`` with ``default`` or ``nullable``. Either lets an apply contain null."""
    rules = schema.get("x-kubernetes-validations", ())
    own = [f"{each.get('rule')} {each.get('messageExpression', '')}" for each in rules]
    if EMPTY_DEFAULT in schema:
        empty = schema.pop(EMPTY_DEFAULT)
        schema.update({"default": empty} if _needs_default(name, outer_rules, own) else {"nullable": True})
    inner = {
        key: schema[key] for key in ("items", "additionalProperties") if isinstance(schema.get(key), dict)
    }
    for key, each in (inner | schema.get("properties", {})).items():
        resolve_empty_defaults(each, key, " ".join((outer_rules, *own)))
    # The server checks a default against the rules without applying the defaults inside it.
    _fill_defaults(schema.get("default"), schema)


def _needs_default(name: str, outer_rules: str, own_rules: list[str]) -> bool:
    field = rf"\.(__)?{re.escape(name)}(__)?"  # CEL's keywords are escaped
    if re.search(rf"has\([^()]*{field}\s*\)", outer_rules):
        return False  # a default would make has() true for an empty list
    # The server skips the transition rules of an absent field.
    has_only_transition_rules = bool(own_rules) and all("oldSelf" in each for each in own_rules)
    return has_only_transition_rules or re.search(rf"{field}\b", outer_rules) is not None


def _fill_defaults(value: Any, schema: Schema) -> None:
    if isinstance(value, list):
        for item in value:
            _fill_defaults(item, schema.get("items", {}))
    elif isinstance(value, dict):
        fields = schema.get("properties", {})
        for key, item in value.items():
            _fill_defaults(item, fields.get(key) or schema.get("additionalProperties") or {})
        for key, each in fields.items():
            if each.get("default") in ([], {}):
                value.setdefault(key, each["default"])
