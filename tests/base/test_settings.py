"""The checks of a settings class. tests/host/test_settings.py tries them on all public classes."""

from typing import Annotated

import pytest
from msgspec import Meta, Struct

from kube.base.settings import check_fields


class Limits(Struct):
    workers: Annotated[int, Meta(ge=1)] | None = 1


def test_the_bound_of_an_optional_field_does_not_apply_to_none():
    check_fields(Limits(None))
    with pytest.raises(ValueError, match="workers must be at least 1"):
        check_fields(Limits(0))
