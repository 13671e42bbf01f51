"""Number formatting for the summary and the report. Does no I/O."""

from math import floor

from kube.api.printers.duration import human_duration


def format_duration(seconds: float) -> str:
    """Formats a duration, such as ``0s``, ``0.3s`` or ``4m12s``."""
    return f"{seconds:.1g}s" if 0 < seconds < 1 else human_duration(seconds)


def format_approximate_duration(seconds: float) -> str:
    """Formats a duration, or returns "a moment" if it is under a second. The simulation is not accurate
    enough to report such short times.
    """
    return format_duration(seconds) if seconds >= 1 else "a moment"


def format_percent(value: float) -> str:
    return f"{100 * value:.0f} %"


def format_number(number: float) -> str:
    return f"{number:,.0f}"


def pluralize(number: int, noun: str) -> str:
    """Formats a count with its noun, such as ``1 node`` or ``5,000 nodes``."""
    return f"{format_number(number)} {noun}{'' if number == 1 else 's'}"


def format_rate(number: float) -> str:
    """Formats a rate, such as ``0.25`` or ``1,500``."""
    return format_number(number) if number >= 100 else f"{number:.3g}"


def format_percent_floor(value: float) -> str:
    """Formats a fraction as a percentage. Rounds down, so that a value just below a limit does not appear to
    meet it.
    """
    return f"{floor(100 * value + 1e-9)} %"


def format_money(amount: float) -> str:
    return f"{amount:,.2f}"
