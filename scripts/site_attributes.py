"""A Griffe extension that keeps implementation code out of the API reference. The defaults of fields stay."""

import re
from typing import Any

import griffe

_BLOCKING = re.compile(r"_?blocking\w*\(([\w.]+)\)")
_PRIVATE_NAME = re.compile(r"\b_[A-Za-z]|\bshared\(")


class HideImplementation(griffe.Extension):
    def on_attribute_instance(self, *, attr: griffe.Attribute, **_: Any) -> None:
        value = str(attr.value)
        if wrapped := _BLOCKING.fullmatch(value):
            attr.docstring = griffe.Docstring(f"The blocking form of `{wrapped[1]}`.", parent=attr)
        is_set_by_constructor = "instance-attribute" in attr.labels and "self." in attr.source
        if wrapped or is_set_by_constructor or _PRIVATE_NAME.search(value):
            attr.value = None
