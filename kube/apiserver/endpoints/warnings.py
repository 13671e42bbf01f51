"""Encodes client warnings as HTTP Warning headers.

The behavior follows KEP-1693 and k8s.io/apiserver/pkg/endpoints/filters/warning.go. Each warning is sent
once, as `299 - "text"`. If the warnings exceed 4,096 characters in total, each is truncated to 256
characters. Any that still do not fit are dropped.
"""

import re
from collections.abc import Iterable
from itertools import islice
from typing import Final

_MAX_TOTAL_CHARACTERS: Final = 4096
_TRUNCATED_WARNING_LENGTH: Final = 256
_CONTROL_CHARACTER: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]")
_ESCAPES: Final = str.maketrans({"\\": "\\\\", '"': '\\"'})


def warning_headers(texts: Iterable[str]) -> list[tuple[str, str]]:
    wanted = list(
        dict.fromkeys(islice(filter(_is_valid_warning_header_text, texts), _MAX_TOTAL_CHARACTERS + 1))
    )
    if sum(map(len, wanted)) > _MAX_TOTAL_CHARACTERS:
        wanted = [text[:_TRUNCATED_WARNING_LENGTH] for text in wanted]
    headers: list[tuple[str, str]] = []
    size = 0
    for text in wanted:
        if size >= _MAX_TOTAL_CHARACTERS:
            break
        size += len(text)
        headers.append(("Warning", f'299 - "{text.translate(_ESCAPES)}"'))
    return headers


def _is_valid_warning_header_text(text: str) -> bool:
    """Returns whether a warning can be sent in a header. Like upstream, this rejects control characters."""
    return text != "" and _CONTROL_CHARACTER.search(text) is None
