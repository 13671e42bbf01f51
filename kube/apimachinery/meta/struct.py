"""The base class of all generated API types, and the defaults that control whether a zero value is encoded.

In Go, a field's declaration decides whether its zero value is encoded. Here, the field's default decides.
msgspec omits a field that holds its plain default, but always encodes a field that has a default factory.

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

.. [1] For lists that are defaulted only when absent, and for which an explicit empty list is invalid.
"""

from collections.abc import Iterator, Mapping
from functools import cache
from itertools import repeat
from typing import TYPE_CHECKING, Annotated, Any, Final, NoReturn

import msgspec

Int32 = Annotated[int, msgspec.Meta(ge=-(2**31), le=2**31 - 1)]
Int64 = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]
IntOrString = Int32 | str

NO_RAW = msgspec.Raw()
"""Marks an optional ``Raw`` as absent, because msgspec does not support ``Raw | None``. Compare by identity."""

NULL_RAW = msgspec.Raw(b"null")
"""JSON null. It is the default for a ``Raw`` field that is never omitted from the encoded object."""


class _AbsentListSentinel(tuple[Any, ...]):
    """The type of ``NOT_GIVEN``: an empty tuple that is not equal to ``()``, so that an absent list can be
    told from an empty one.
    """

    __slots__ = ()
    __hash__ = tuple.__hash__

    def __eq__(self, other: object) -> bool:
        return other is self

    def __ne__(self, other: object) -> bool:
        return other is not self

    def __reduce__(self) -> str:
        return "NOT_GIVEN"


NOT_GIVEN: Final = _AbsentListSentinel()


class _EmptyMap(dict[Any, Any]):
    """A read-only empty dict. Unlike a MappingProxyType, it can be copied and pickled, which gives an ordinary dict."""

    __slots__ = ()

    def _reject_mutation(self, *_: Any, **__: Any) -> NoReturn:
        raise TypeError("this empty map is shared and can't be changed: replace it with a new dict")

    __setitem__ = __ior__ = setdefault = update = _reject_mutation

    def __reduce__(self) -> tuple[type[Any], tuple[()]]:
        return dict, ()


EMPTY_MAP: Mapping[Any, Any] = _EmptyMap()


class ApiStruct(msgspec.Struct, frozen=True, omit_defaults=True, gc=False, forbid_unknown_fields=True):
    """An immutable API type. Use ``msgspec.structs.replace`` to make a modified copy.

    ``gc=False`` is safe because an immutable tree of values has no reference cycles. Unknown fields make
    decoding fail; ``kube.apimachinery.serializer`` then falls back to a slower decoder that reports them.
    """

    def __repr__(self) -> str:
        """Returns ``<Pod default/web>`` for a named object, and otherwise lists the non-default fields."""
        kind, metadata = getattr(self, "kind", ""), getattr(self, "metadata", None)
        if kind and (name := getattr(metadata, "name", "")):
            namespace = getattr(metadata, "namespace", "")
            return f"<{kind} {namespace}/{name}>" if namespace else f"<{kind} {name}>"
        fields = (f"{name}={value!r}" for name, value in non_default_fields(self) if name != "managed_fields")
        return f"{type(self).__name__}({', '.join(fields)})"

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickles only the fields that are set."""
        names, defaults = self.__struct_fields__, self.__struct_defaults__
        absent = dict(zip(reversed(names), reversed(defaults), strict=False))
        values = ((name, getattr(self, name)) for name in names)
        # The encoder detects an unset field with ``is``, so an unpickled copy of a default would look set.
        given = {name: value for name, value in values if value is not absent.get(name, msgspec.NODEFAULT)}
        return _unpickle_struct, (type(self), given)

    if not TYPE_CHECKING:  # hide these methods, or type checkers would allow indexing and iteration
        __iter__ = None

        def __getitem__(self, key: Any) -> NoReturn:
            names = dict(zip(self.__struct_encode_fields__, self.__struct_fields__, strict=True))
            raise TypeError(
                f"{type(self).__name__} is not a dict: use .{names.get(key, key)}, or convert it with kube.to_dict(obj)"
            )

        def __dir__(self) -> list[str]:
            """Omits the fake attributes, such as ``to_dict``, that only raise a helpful error (see
            ``kube.apimachinery.meta.hints``).
            """
            return [name for name in object.__dir__(self) if hasattr(self, name)]


def _unpickle_struct(cls: type[ApiStruct], fields: dict[str, Any]) -> ApiStruct:
    return cls(**fields)


def non_default_fields(struct: Any) -> Iterator[tuple[str, Any]]:
    """Yields the name and value of each Struct attribute that differs from its default."""
    for name, default in _list_defaults(struct.__class__):
        if (value := getattr(struct, name)) != default:
            yield name, value


@cache
def _list_defaults(cls: Any) -> list[tuple[str, Any]]:
    names = cls.__struct_fields__
    defaults = dict(zip(reversed(names), reversed(cls.__struct_defaults__), strict=False))
    found = ((name, defaults.get(name, msgspec.NODEFAULT)) for name in names)
    return [(name, each.factory() if hasattr(each, "factory") else each) for name, each in found]


def always(value: Any) -> Any:
    """Returns a msgspec field with the default ``value``. Unlike a field with a plain default, it is encoded
    even when it holds that value.
    """
    return msgspec.field(default_factory=repeat(value).__next__)  # faster than a Python function


def shared(cls: type[ApiStruct]) -> Any:
    """Returns the default for a non-pointer struct field: a shared zero instance, which is encoded as ``{}``."""
    return msgspec.field(default_factory=repeat(cls()).__next__)
