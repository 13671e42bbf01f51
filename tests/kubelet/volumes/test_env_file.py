"""The files of ``fileKeyRef``."""

import pytest

from kube.kubelet.volumes.env_file import MAX_SIZE, lookup_env_value


@pytest.mark.parametrize(
    ("content", "value"),
    [
        (b"A='1'", "1"),
        (b"# A='0'\n\n \tA='1' # why\nA='2'\nmistake", "1"),
        (b"B='x\nA=y'\r\nA='one\r\n\n  $two\\n='\r\n", "one\n\n  $two\\n="),
        (b"A='\xff'", "\udcff"),
        (b"A= '1'\nA='2'", ""),
        (b"B= x\nA='2'", "2"),
        (b"B='1'\n", ""),
    ],
)
def test_env_file_values_are_parsed(content: bytes, value: str) -> None:
    assert lookup_env_value(content, "A") == value


@pytest.mark.parametrize("line", ["A", "A=", "A=1", 'A="1"', "='1'", "A ='1'", "A='1\n2", "A='1'2"])
def test_a_mistake_names_its_line(line: str) -> None:
    with pytest.raises(ValueError, match="line 2 is not of the form"):
        lookup_env_value(f"B='0'\n{line}".encode(), "A")


def test_a_file_that_was_not_read_to_its_end_is_refused() -> None:
    with pytest.raises(ValueError, match="more than"):
        lookup_env_value(bytes(MAX_SIZE + 1), "A")
