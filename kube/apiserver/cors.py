"""Cross-origin resource sharing, for ``--cors-allowed-origins`` (k8s.io/apiserver/pkg/server/filters/cors.go)."""

from collections.abc import Iterable
from typing import Final

from kube.apimachinery.regexp import Regexp, RegexpError, compile_regexp

_HEADERS: Final = (
    ("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE, PATCH"),
    (
        "Access-Control-Allow-Headers",
        "Content-Type, Content-Length, Accept-Encoding, X-CSRF-Token, Authorization, X-Requested-With, If-Modified-Since",
    ),
    ("Access-Control-Expose-Headers", "Date"),
    ("Access-Control-Allow-Credentials", "true"),
)


class CorsPolicy:
    def __init__(self, allowed_origins: Iterable[str]) -> None:
        """``allowed_origins`` are regular expressions. Raises ValueError."""
        self._patterns = [_compile_origin_pattern(each) for each in allowed_origins]

    def response_headers(self, origin: str) -> tuple[tuple[str, str], ...]:
        """Returns no headers unless the origin is allowed."""
        if origin and any(pattern.matches(origin) for pattern in self._patterns):
            return (("Access-Control-Allow-Origin", origin), *_HEADERS)
        return ()


def _compile_origin_pattern(text: str) -> Regexp:
    problem = f"--cors-allowed-origins has an invalid regular expression {text!r}"
    try:
        pattern = compile_regexp(text)
    except RegexpError as error:
        raise ValueError(f"{problem}: {error}") from None
    if not (("^" in text or "//" in text) and ("$" in text or ":" in text)):
        raise ValueError(
            f"{problem}: regular expression does not pin to start/end of host in the origin header. "
            "Write it like //localhost(:|$)"
        )
    return pattern
