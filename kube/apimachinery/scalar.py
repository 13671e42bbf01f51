"""String types that are not the classes of their values at run time.

`Quantity`, `Time`, `MicroTime` and `Duration` are distinct types for mypy and for msgspec's `dec_hook`. At
run time, their values are strings in canonical form: plain ones for times, and those of `amounts` for the others.
"""


class TypingOnlyStrMetaclass(type):
    """A metaclass for `str` subclasses that exist only for type checking. Any string is an instance."""

    # msgspec checks every decoded value, so this avoids a Python call for each.
    __instancecheck__ = staticmethod(type.__instancecheck__.__get__(str))
