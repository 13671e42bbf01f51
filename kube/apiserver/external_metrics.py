"""Calls the functions in ``Cluster(external_metrics=...)``, and checks their results."""

import inspect
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from fractions import Fraction
from numbers import Real
from typing import Final

from kube.apimachinery.errors import ApiError, internal_error
from kube.apimachinery.quantity import Quantity, from_nano
from kube.base.concurrency.host_tasks import call_in_host_task
from kube.base.concurrency.tasks import loop_lag_tolerant_timeout
from kube.base.logging import USER, Checked, get_logger

TIMEOUT_SECONDS: Final = 5.0
_MAX_VALUE: Final = 9e15
"""Kubernetes' autoscaler counts thousandths in 64 bits."""
_MAX_ERROR_LENGTH: Final = 500
_NAME: Final = re.compile(r"[a-z0-9][a-z0-9_.:-]*")
"""client-go converts a metric's name to lower case."""

_Series = tuple[dict[str, str], Quantity]


class _InvalidResultError(Exception):
    """The message describes what the function returned."""


class MetricFunction:
    """A user's function, and the outcome of its latest call."""

    def __init__(self, name: str, function: Callable[[], object]) -> None:
        """Raises ValueError for an invalid name, and TypeError for an invalid function."""
        _check_metric(name, function)
        self.name = name
        self.calls = 0
        """The number of finished calls."""
        self.running_calls = 0
        self.last_error = ""
        """Empty unless the latest call failed."""
        self.called_at = 0.0
        """The Unix time of the latest call."""
        self._function = function

    async def read(self, now: float) -> list[_Series]:
        """Raises ApiError (500)."""
        self.called_at = now
        self.running_calls += 1
        try:
            async with loop_lag_tolerant_timeout(TIMEOUT_SECONDS):
                series = await self._call()
        except TimeoutError:
            raise self._record_failure(f"did not return within {TIMEOUT_SECONDS:g} s") from None
        finally:
            self.running_calls -= 1
        self.calls += 1
        self.last_error = ""
        return series

    async def _call(self) -> list[_Series]:
        try:
            return await call_in_host_task(_read_external_metric, self._function)
        except _InvalidResultError as error:
            raise self._record_failure(f"returned {error}") from None
        except Exception as error:
            raise self._record_failure(f"raised {type(error).__name__}: {error}", error) from error

    def _record_failure(self, problem: str, cause: Exception | None = None) -> ApiError:
        # The message is stored in the autoscaler's status, so it must be short and valid UTF-8.
        problem = problem[:_MAX_ERROR_LENGTH].encode(errors="replace").decode()
        message = f"the function of the external metric {self.name} {problem}"
        if not self.last_error:
            get_logger(USER).error(Checked(message), exc_info=cause)
        self.calls += 1
        self.last_error = message
        return internal_error(message)


def _check_metric(name: object, function: object) -> None:
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise ValueError(
            f"external_metrics: {name!r} is not a valid name. "
            "Use lower-case letters, digits and the characters _-.: as in 'queue_length'"
        )
    if not callable(function):
        raise TypeError(
            f"external_metrics[{name!r}] must be a function such as queue.qsize, not {type(function).__name__}"
        )
    try:
        signature = inspect.signature(function, follow_wrapped=False)
    except ValueError:  # some built-in functions have no signature
        return
    try:
        signature.bind()
    except TypeError as error:
        raise TypeError(f"external_metrics[{name!r}] is called without arguments: {error}") from None


async def _read_external_metric(function: Callable[[], object]) -> list[_Series]:
    result = function()
    if inspect.isawaitable(result):
        result = await result
    if isinstance(result, list | tuple):
        return [_to_series(each) for each in result]
    return [({}, _to_quantity(result))]


def _to_series(pair: object) -> _Series:
    match pair:
        case (Mapping() as labels, value):
            if not all(isinstance(each, str) for each in (*labels, *labels.values())):
                raise _InvalidResultError("labels that are not strings")
            # msgspec can't encode subclasses of str.
            return {str.__str__(key): str.__str__(text) for key, text in labels.items()}, _to_quantity(value)
    raise _InvalidResultError("a sequence whose items are not pairs such as ({'queue': 'mail'}, 3)")


def _to_quantity(value: object) -> Quantity:
    if isinstance(value, bool) or not isinstance(value, Real | Decimal):
        raise _InvalidResultError(f"{type(value).__name__} instead of a number")
    number = float(value)
    if not abs(number) <= _MAX_VALUE:
        raise _InvalidResultError(f"{number}, which is not between {-_MAX_VALUE:g} and {_MAX_VALUE:g}")
    return from_nano(round(Fraction(repr(number)) * 10**9))
