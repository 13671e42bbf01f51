"""The error of YAML documents."""

from typing import Final

EXCESSIVE_ALIASING: Final = "yaml: document contains excessive aliasing"


class YamlError(ValueError):
    """The bytes are not a YAML document with a JSON form. The message is worded like go-yaml's.

    ``answer`` is the same with the line that go-yaml names, for answers of the API. That is often the line before.
    """

    def __init__(self, message: str, answer: str = "") -> None:
        super().__init__(message)
        self.answer = answer or message
