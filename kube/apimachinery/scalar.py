"""String types whose values are plain `str` objects at run time.

`Quantity`, `Time`, `MicroTime` and `Duration` are distinct types for mypy and for msgspec's `dec_hook`. At
run time, their values are ordinary strings in canonical form.
"""

from __future__ import annotations


class TypingOnlyStrMetaclass(type):
    """A metaclass for `str` subclasses that exist only for type checking. Their values are plain strings."""

    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, str)
