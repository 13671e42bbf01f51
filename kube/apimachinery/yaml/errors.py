"""The exception for invalid YAML."""

from typing import Final

EXCESSIVE_ALIASING: Final = "yaml: document contains excessive aliasing"


class YamlError(ValueError):
    """Raised for YAML that is invalid or has no JSON equivalent. The message is worded like go-yaml's."""

    def __init__(self, message: str, answer: str = "") -> None:
        super().__init__(message)
        self.answer = answer or message
        """The message for API responses. It uses go-yaml's line number, which is often off by one."""
