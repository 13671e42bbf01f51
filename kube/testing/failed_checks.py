"""Tells a check that has failed in a pod or a reconciler from an error that the code under test may survive."""

import pytest

from kube.base.errors import HostFunctionError


def find_failed_check(error: BaseException) -> BaseException | None:
    """Returns the failed ``assert`` or the call of ``pytest.fail`` that an error is or contains."""
    if isinstance(error, BaseExceptionGroup):
        return next(filter(None, map(find_failed_check, error.exceptions)), None)
    if isinstance(error, HostFunctionError) and error.__cause__ is not None:
        return find_failed_check(error.__cause__)
    return error if isinstance(error, AssertionError | pytest.fail.Exception) else None
