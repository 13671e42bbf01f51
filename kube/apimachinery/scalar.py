"""String types whose values are plain `str` objects at run time.

`Quantity`, `Time`, `MicroTime` and `Duration` are types to mypy and to msgspec's `dec_hook`. Their values are
ordinary strings in canonical form, and as fast as any string.
"""

from __future__ import annotations


class PlainStrMeta(type):
    """The metaclass of a `str` subclass without instances: calling it returns a plain string."""

    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, str)
