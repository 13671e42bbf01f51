"""The base of every generated API type, and the defaults that give each field its presence class.

Go tells absent from zero by the field's declaration. Here the same is told by how the default is
made: msgspec omits a field that *is* its default, and never omits one whose default comes from a
factory.

=================  ==========================================  =======================
Go declaration     attribute                                   encoded when zero
=================  ==========================================  =======================
pointer            ``T | None = None``                         no
omitempty value    ``str = ""``, ``tuple[T, ...] = ()``        no
omitempty map      ``Mapping[K, V] = EMPTY_MAP``               no
list, not () [1]_  ``tuple[T, ...] = NOT_GIVEN``               no
pointer to JSON    ``Raw = NO_RAW``                            no
value              ``str = always("")``                        yes
value struct       ``T = shared(T)``                           yes, as ``{}``
JSON value         ``Raw = always(NULL_RAW)``                  yes, as ``null``
=================  ==========================================  =======================

.. [1] Lists that get a default only if they are absent, and may not be given empty.
"""

from collections.abc import Iterator, Mapping
from itertools import repeat
from typing import TYPE_CHECKING, Annotated, Any, Final, NoReturn

import msgspec

Int32 = Annotated[int, msgspec.Meta(ge=-(2**31), le=2**31 - 1)]
Int64 = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]
IntOrString = Int32 | str

NO_RAW = msgspec.Raw()
"""The absent value of an optional ``Raw``: msgspec has no ``Raw | None``. Compare by identity."""

NULL_RAW = msgspec.Raw(b"null")
"""The zero of a ``Raw`` that is always encoded."""


class _NotGiven(tuple[Any, ...]):
    """An empty tuple that differs from ``()``."""

    __slots__ = ()
    __hash__ = tuple.__hash__

    def __eq__(self, other: object) -> bool:
        return other is self

    def __ne__(self, other: object) -> bool:
        return other is not self

    def __reduce__(self) -> str:
        return "NOT_GIVEN"


NOT_GIVEN: Final = _NotGiven()


class _EmptyMap(dict[Any, Any]):
    """Unlike a MappingProxyType, it can be copied and pickled. The copy is an ordinary dict."""

    __slots__ = ()

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise TypeError("this empty map is shared and can't be changed: replace it with a new dict")

    __setitem__ = __ior__ = setdefault = update = _refuse

    def __reduce__(self) -> tuple[type[Any], tuple[()]]:
        return dict, ()


EMPTY_MAP: Mapping[Any, Any] = _EmptyMap()


class ApiStruct(msgspec.Struct, frozen=True, omit_defaults=True, gc=False, forbid_unknown_fields=True):
    """An immutable API type. Change one by ``msgspec.structs.replace``.

    ``gc=False`` is sound because an immutable tree of values has no reference cycles.
    Unknown fields fail the decode; ``kube.apimachinery.serializer`` then takes the path that names them.
    """

    def __repr__(self) -> str:
        """``<Pod default/web>`` for an object with a name, and otherwise the fields that were given."""
        kind, metadata = getattr(self, "kind", ""), getattr(self, "metadata", None)
        if kind and (name := getattr(metadata, "name", "")):
            namespace = getattr(metadata, "namespace", "")
            return f"<{kind} {namespace}/{name}>" if namespace else f"<{kind} {name}>"
        fields = (f"{name}={value!r}" for name, value in given_fields(self) if name != "managed_fields")
        return f"{type(self).__name__}({', '.join(fields)})"

    def __reduce__(self) -> tuple[Any, ...]:
        """Absent fields are left out, because the encoder recognizes their defaults by identity."""
        names, defaults = self.__struct_fields__, self.__struct_defaults__
        absent = dict(zip(reversed(names), reversed(defaults), strict=False))
        values = ((name, getattr(self, name)) for name in names)
        given = {name: value for name, value in values if value is not absent.get(name, msgspec.NODEFAULT)}
        return _rebuild, (type(self), given)

    if not TYPE_CHECKING:  # so that type checkers still report these mistakes
        __iter__ = None

        def __getitem__(self, key: Any) -> NoReturn:
            names = dict(zip(self.__struct_encode_fields__, self.__struct_fields__, strict=True))
            raise TypeError(
                f"{type(self).__name__} is not a dict: use .{names.get(key, key)}, or convert it with kube.to_dict(obj)"
            )

        def __dir__(self) -> list[str]:
            """Leaves out the wrong names of ``kube.apimachinery.meta.hints``."""
            return [name for name in object.__dir__(self) if hasattr(self, name)]


def _rebuild(cls: type[ApiStruct], fields: dict[str, Any]) -> ApiStruct:
    return cls(**fields)


def given_fields(struct: Any) -> Iterator[tuple[str, Any]]:
    """The attributes of a Struct that differ from their defaults."""
    names = struct.__struct_fields__
    defaults = dict(zip(reversed(names), reversed(struct.__struct_defaults__), strict=False))
    for name in names:
        value, default = getattr(struct, name), defaults.get(name, msgspec.NODEFAULT)
        factory = getattr(default, "factory", None)
        if value != (default if factory is None else factory()):
            yield name, value


def always(value: Any) -> Any:
    """A default that is encoded even when the attribute has it."""
    return msgspec.field(default_factory=repeat(value).__next__)  # faster than a function of Python


def shared(cls: type[ApiStruct]) -> Any:
    """The default of a value struct: one shared zero instance, which is encoded as ``{}``."""
    return msgspec.field(default_factory=repeat(cls()).__next__)
