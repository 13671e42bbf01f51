"""Errors that suggest the correct usage when code treats an API type like a dict or another client's model.

The hints are descriptors, one for each commonly misused attribute name. A ``__getattr__`` method would be
simpler, but would slow down every attribute access.
"""

import builtins
from collections.abc import Iterable
from typing import Any, Final, NoReturn

from kube.apimachinery.meta.struct import ApiStruct

_OBJECT_HINTS: Final = {
    "annotations": ".metadata.annotations",
    "labels": ".metadata.labels",
    "name": ".metadata.name",
    "namespace": ".metadata.namespace",
    "to_dict": "kube.to_dict(obj)",
}


class _WrongAttributeHintDescriptor:
    __slots__ = ("_name", "_right")

    def __init__(self, name: str, right: str) -> None:
        self._name = name
        self._right = right

    def __get__(self, _: object, cls: type) -> NoReturn:
        raise AttributeError(f"{cls.__name__!r} object has no attribute {self._name!r}: use {self._right}")


def _reject_assignment(obj: ApiStruct, name: str, _: object) -> NoReturn:
    raise AttributeError(
        f"{type(obj).__name__} is immutable: change the object in the cluster with client.patch, "
        f"or make a copy with msgspec.structs.replace(obj, {name}=...)"
    )


def reject_use_as_dict(obj: object) -> NoReturn:
    """Stands in for ``keys``, which ``dict(obj)``, ``**obj`` and FastAPI's encoder call."""
    raise TypeError(f"{type(obj).__name__} is not a dict: convert each API object with kube.to_dict(obj)")


def install_attribute_hints(values: Iterable[Any]) -> None:
    """Makes each API type in ``values`` raise a helpful error for a misspelled attribute or an assignment."""
    for cls in values:
        if isinstance(cls, type) and issubclass(cls, ApiStruct) and cls is not ApiStruct:
            fields = cls.__struct_fields__
            hints = dict(_OBJECT_HINTS) if "metadata" in fields else {}
            hints.update(zip(cls.__struct_encode_fields__, [f".{each}" for each in fields], strict=True))
            for name, right in hints.items():
                # Skip the names of builtins. A class attribute named ``int`` would shadow the type ``int``
                # when the class's annotations are resolved.
                if (
                    name not in fields
                    and name.isidentifier()
                    and name[0] != "_"
                    and not hasattr(builtins, name)
                ):
                    setattr(cls, name, _WrongAttributeHintDescriptor(name, right))
            if "metadata" in fields and "keys" not in fields:
                cls.keys = reject_use_as_dict  # type: ignore[attr-defined]  # hidden from type checkers
            # Set this on every class, because msgspec overrides an inherited ``__setattr__``.
            cls.__setattr__ = _reject_assignment  # type: ignore[method-assign, assignment]  # replaces the method on purpose
