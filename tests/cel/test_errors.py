import pytest

from kube.cel.environment import CelEnvironment
from kube.cel.errors import CompileError
from kube.cel.types import DYN


@pytest.mark.parametrize(
    ("source", "text"),
    [
        ("true ||\n\ty", "2:2: undeclared reference to 'y' (in container '')\n |  y\n | .^"),
        ("'é' + y", "1:7: undeclared reference to 'y' (in container '')\n | 'é' + y\n | .\uff0e....^"),
        ("y &&\nz", "1:1: undeclared reference to 'y' (in container '')\n | y &&\n | ^"),
    ],
)
def test_an_error_shows_its_line_and_column(source, text):
    with pytest.raises(CompileError) as raised:
        CelEnvironment({"x": DYN}).compile(source)
    assert str(raised.value).startswith(f"ERROR: <input>:{text}")


def test_at_most_a_hundred_errors_are_listed():
    with pytest.raises(CompileError, match="20 more errors were truncated"):
        CelEnvironment({}).compile(" && ".join(["y"] * 120))
