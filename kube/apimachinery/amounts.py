"""Strings that are ordered and added by the amount that they spell, such as ``2Gi`` or ``1h30m``.

Equality and hashing stay those of the string, because the API tells ``1Gi`` from ``1073741824``.

Each value is an instance of an enum without members. msgspec encodes no other subclass of ``str`` without a hook,
so a plain subclass would slow down every encoder, and break ``msgspec.json.encode(pod)`` in users' programs.
"""

import re
from abc import abstractmethod
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from typing import Any, Final, Self, overload

type Number = int | float | Decimal

_AMOUNT_PATTERN: Final = re.compile(r"[-+]?\.?[0-9][\w.]*([-+][0-9]+)?")


class Amount(str):
    """The operators. A subclass converts between its strings and whole numbers of its smallest unit."""

    __slots__ = ()

    @classmethod
    @abstractmethod
    def _measure(cls, value: object) -> int | None:
        """Returns an operand in the smallest unit, or None if it is no amount of this kind."""

    @abstractmethod
    def _with_units(self, units: int) -> Self:
        """Returns an amount of this kind and style."""

    def _require_units(self, value: object) -> int:
        units = self._measure(value)
        if units is None:
            raise TypeError(f"{value!r} is not an amount like {self!r}: use str() to work with the text")
        return units

    def _subtract(self, other: object) -> int:
        return self._require_units(self) - self._require_units(other)

    def __lt__(self, other: object) -> bool:
        return self._subtract(other) < 0

    def __le__(self, other: object) -> bool:
        return self._subtract(other) <= 0

    def __gt__(self, other: object) -> bool:
        return self._subtract(other) > 0

    def __ge__(self, other: object) -> bool:
        return self._subtract(other) >= 0

    def __add__(self, other: object) -> Any:
        if self._is_prose(other):
            return f"{self}{other}"
        return self._combine(other, self._require_units(self) + self._require_units(other))

    def _combine(self, other: object, units: int) -> Self:
        """As in Go, zero takes the other operand's style, so that a total that starts there keeps its ``Gi``."""
        if type(other) is type(self) and not self._require_units(self):
            return other._with_units(units)  # noqa: SLF001  # the same class
        return self._with_units(units)

    def __radd__(self, other: object) -> Any:
        return f"{other}{self}" if self._is_prose(other) else self + other

    def _is_prose(self, other: object) -> bool:
        """Text is joined, as in ``"limit: " + quantity``, unless it looks like an amount, even an invalid one."""
        return isinstance(other, str) and not _AMOUNT_PATTERN.fullmatch(other)

    def __sub__(self, other: object) -> Self:
        return self._combine(other, self._subtract(other))

    def __rsub__(self, other: object) -> Self:
        return self._with_units(-self._subtract(other))

    def __mul__(self, factor: Number) -> Self:  # type: ignore[override]  # it does not repeat the string
        return self._with_units(round(self._require_units(self) * _to_fraction(factor)))

    def __rmul__(self, factor: Number) -> Self:  # type: ignore[override]  # it does not repeat the string
        return self * factor

    @overload
    def __truediv__(self, divisor: Number) -> Self: ...
    @overload
    def __truediv__(self, divisor: str) -> float: ...
    def __truediv__(self, divisor: Number | str) -> Self | float:
        if isinstance(divisor, str):
            return self._require_units(self) / self._require_units(divisor)
        return self._with_units(round(self._require_units(self) / _to_fraction(divisor)))

    def __mod__(self, other: object) -> Self:
        return self._with_units(self._require_units(self) % self._require_units(other))

    def __neg__(self) -> Self:
        return self._with_units(-self._require_units(self))

    def __abs__(self) -> Self:
        return self._with_units(abs(self._require_units(self)))


def _to_fraction(number: object) -> Fraction:
    if isinstance(number, bool) or not isinstance(number, int | float | Decimal):
        raise TypeError(f"an amount is multiplied or divided by a number, not by {number!r}")
    return Fraction(str(number))  # so that 0.1 is a tenth


class AmountValue(Enum):
    """Makes a subclass of ``Amount`` encodable. In all else, its instances behave like strings."""

    @classmethod
    def from_canonical(cls, text: str) -> Self:
        value: Self = str.__new__(cls, text)  # type: ignore[type-var]  # each subclass is a str
        value._value_ = value._name_ = str(text)
        return value

    def __str__(self) -> str:
        return self._name_

    def __repr__(self) -> str:
        return repr(self._name_)

    def __format__(self, spec: str) -> str:
        return format(self._name_, spec)

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        return self.from_canonical, (str(self),)
