"""String types whose values are plain `str` objects at run time.

`Quantity`, `Time`, `MicroTime` and `Duration` are distinct types for mypy and for msgspec's `dec_hook`. At
run time, their values are ordinary strings in canonical form.
"""


class TypingOnlyStrMetaclass(type):
    """A metaclass for `str` subclasses that exist only for type checking. Their values are plain strings."""

    # msgspec checks every decoded value, so this avoids a Python call for each.
    __instancecheck__ = staticmethod(type.__instancecheck__.__get__(str))
