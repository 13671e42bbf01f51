"""Numbers as the summary and the report write them. Pure."""

from math import floor

from kube.api.printers.duration import human


def span(seconds: float) -> str:
    """``0s``, ``0.3s``, ``4m12s``."""
    return f"{seconds:.1g}s" if 0 < seconds < 1 else human(seconds)


def moment(seconds: float) -> str:
    """Simulated pods can start in no time, but real ones can't."""
    return span(seconds) if seconds >= 1 else "a moment"


def share(value: float) -> str:
    return f"{100 * value:.0f} %"


def count(number: float) -> str:
    return f"{number:,.0f}"


def several(number: int, noun: str) -> str:
    """``1 node``, ``5,000 nodes``."""
    return f"{count(number)} {noun}{'' if number == 1 else 's'}"


def rate(number: float) -> str:
    """``0.25``, ``1,500``."""
    return count(number) if number >= 100 else f"{number:.3g}"


def percent(value: float) -> str:
    """Rounded down, so that a share just below a limit does not look like the limit."""
    return f"{floor(100 * value + 1e-9)} %"


def money(amount: float) -> str:
    return f"{amount:,.2f}"
