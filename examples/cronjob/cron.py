"""Schedules in cron's five fields, in UTC. A field is a list of `*`, `N` or `N-M`, each with an optional `/STEP`."""

import re
from datetime import date, datetime, time, timedelta

LIMITS = ((0, 59), (0, 23), (1, 31), (1, 12), (0, 6))
LONGEST_GAP_DAYS = 8 * 366  # between two leap days


class Schedule:
    def __init__(self, text: str) -> None:
        fields = text.split()
        if len(fields) != len(LIMITS):
            raise ValueError(f"a schedule has five fields, unlike {text!r}")
        self.minutes, self.hours, self.days, self.months, self.weekdays = map(parse_field, fields, LIMITS)
        self.is_either_day = not fields[2].startswith("*") and not fields[4].startswith("*")

    def find_next(self, after: datetime) -> datetime:
        for offset in range(LONGEST_GAP_DAYS):
            day = after.date() + timedelta(days=offset)
            if not self.runs_on(day):
                continue
            for hour in self.hours:
                for minute in self.minutes:
                    if offset or (hour, minute) > (after.hour, after.minute):
                        return datetime.combine(day, time(hour, minute), after.tzinfo)
        raise ValueError("the schedule names no date that exists")

    def find_latest(self, after: datetime, until: datetime) -> datetime | None:
        latest = None
        while (after := self.find_next(after)) <= until:
            latest = after
        return latest

    def runs_on(self, day: date) -> bool:
        matches = (day.day in self.days, day.isoweekday() % 7 in self.weekdays)
        return day.month in self.months and (any(matches) if self.is_either_day else all(matches))


def parse_field(text: str, limits: tuple[int, int]) -> list[int]:
    low, high = limits
    values: set[int] = set()
    for part in text.split(","):
        match = re.fullmatch(r"(?:\*|([0-9]+)(?:-([0-9]+))?)(?:/([1-9][0-9]*))?", part)
        if match is None:
            raise ValueError(f"{part!r} is not *, a number or a range")
        first = int(match[1] or low)
        last = first if part.isdecimal() else int(match[2] or high)
        if not low <= first <= last <= high:
            raise ValueError(f"{part} is not between {low} and {high}")
        values.update(range(first, last + 1, int(match[3] or 1)))
    return sorted(values)
