"""Formats of strings in OpenAPI schemas, as strfmt of Kubernetes 1.36 judges them."""

import time
import timeit
from collections.abc import Callable

import pytest

from kube.apimachinery.formats import FORMATS, parse_duration

VALID = {
    "bsonobjectid": ["507f1f77bcf86cd799439011"],
    "byte": ["aGVsbG8="],
    "cidr": ["10.0.0.0/8", "010.0.0.1/8", "::/0"],
    "creditcard": ["4111111111111111", "3782-822463-10005"],
    "date": ["2024-02-29", "0000-01-01"],
    "datetime": ["2014-12-15T19:30:20.000Z", "2014-12-15t19:30:20z", "2014-12-15T19:30:20+01:00"],
    "duration": ["1h30m", "22 ns", "2 weeks 1 hour"],
    "email": ["a@b.c", "Name <a@b.c>", '"q x"@b.c', "a.b@[1.2.3.4]"],
    "hexcolor": ["#fff", "FFFFFF"],
    "hostname": ["example.com", "m\u00fcnchen.de", "a$b", "x-y"],
    "ipv4": ["1.2.3.4", "01.2.3.4", "::ffff:1.2.3.4"],
    "ipv6": ["::1", "::ffff:1.2.3.4"],
    "isbn": ["0321751043", "978-0321751041", "080442957X"],
    "isbn10": ["0-321-75104-3"],
    "isbn13": ["9780321751041"],
    "k8slongname": ["my-name.b-c"],
    "k8sshortname": ["my-name"],
    "mac": ["00:00:5e:00:53:01", "0000.5e00.5301", "02-00-5e-10-00-00-00-01", "00005e005301"],
    "password": [""],
    "rgbcolor": ["rgb(255, 0,16)"],
    "ssn": ["078-05-1120", "078 05 1120"],
    "uri": ["https://example.com/a", "/path"],
    "uuid": ["123e4567-e89b-12d3-a456-426614174000", "123E4567E89B12D3A456426614174000"],
    "uuid3": ["123e4567-e89b-32d3-a456-426614174000"],
    "uuid4": ["123e4567-e89b-42d3-a456-426614174000"],
    "uuid5": ["123e4567-e89b-52d3-b456-426614174000"],
}
INVALID = {
    "bsonobjectid": ["507f"],
    "byte": ["aGVsbG8", ""],
    "cidr": ["10.0.0.0/33", "10.0.0.0", "::/129"],
    "creditcard": ["4111111111111112"],
    "date": ["2023-02-29", "2024-1-01"],
    "datetime": ["2014-12-15T24:30:20Z", "2014-12-15", "2014-12-15 19:30:20Z"],
    "duration": ["", "3 parsecs"],
    "email": ["a@", "<a@b", "a@[1.2.3]", "a b@c"],
    "hexcolor": ["#ffff"],
    "hostname": ["-a", "a..b", "a" * 64 + ".com", "a_b"],
    "ipv4": ["1.2.3", "::1"],
    "ipv6": ["1.2.3.4", "fe80::1%eth0"],
    "isbn": ["0321751044"],
    "isbn10": ["9780321751041"],
    "isbn13": ["0321751043"],
    "k8slongname": ["a..b", "A"],
    "k8sshortname": ["a.b", "-a"],
    "mac": ["00:00:5e:00:53", "00:00-5e:00:53:01"],
    "rgbcolor": ["rgb(256,0,0)"],
    "ssn": ["0780-5-1120", "078051120"],
    "uri": ["a/b", ""],
    "uuid": ["123e4567"],
    "uuid3": ["123e4567-e89b-42d3-a456-426614174000"],
    "uuid4": ["123e4567-e89b-42d3-c456-426614174000"],
    "uuid5": ["123e4567-e89b-42d3-b456-426614174000"],
}


@pytest.mark.parametrize("name", FORMATS)
def test_formats_accept_valid_strings_and_reject_invalid_ones(name: str) -> None:
    accepts = FORMATS[name]
    assert [text for text in VALID[name] if not accepts(text)] == []
    assert [text for text in INVALID.get(name, []) if accepts(text)] == []


@pytest.mark.parametrize("unit", ["a", "a.", "1", "0", "1:", "1h", "-", " ", "A b ", '"', "<"])
def test_no_string_makes_a_format_check_slow(unit: str) -> None:
    """One long text costs about as much as 32 short ones of the same total length, and not 32 times as much.

    ``re`` does not count its steps, so this compares two processor times. The machine's speed cancels out, and
    noise would have to hit the long text ten times in a row. Each round makes more calls, because Windows counts
    processor time in ticks of up to 16 ms, and equal rounds can fall into step with them.
    """

    def seconds(accepts: Callable[[str], bool], length: int, calls: int) -> float:
        text = unit * (length // len(unit)) + "@"
        return timeit.timeit(lambda: accepts(text), timer=time.thread_time, number=calls)

    def is_superlinear(accepts: Callable[[str], bool]) -> bool:
        return all(
            seconds(accepts, 8000, calls) > 6 * seconds(accepts, 250, 32 * calls) + 0.002 * calls
            for calls in range(1, 21, 2)
        )

    assert [name for name, accepts in FORMATS.items() if is_superlinear(accepts)] == []


def test_durations_have_units_up_to_weeks() -> None:
    assert parse_duration("1 week 2 days 3 hours 4 mins 5 secs") == (9 * 86400 + 3 * 3600 + 245) * 10**9
    with pytest.raises(ValueError, match="unable to parse x as duration"):
        parse_duration("x")
