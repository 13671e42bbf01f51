import itertools

from kube.simulation.network.timeline import DeliveryTimeline


def build_timeline(*entries):
    """A failure begins with ``!``, and an entry's pod stands before a colon."""
    timeline = DeliveryTimeline(itertools.count().__next__)
    for each in entries:
        if each.startswith("!"):
            timeline.record_failure(each[1:])
        else:
            timeline.record(each, each.rpartition(":")[0])
    return timeline


def list_texts(timeline):
    return [line.partition("s ")[2].strip() or line for line in timeline.format().splitlines()]


def test_equal_failures_are_counted_until_something_else_happens():
    timeline = build_timeline("!a", "!b", "!a", "healed", "!a")
    assert list_texts(timeline) == ["! a (2 times)", "! b", "healed", "! a"]


def test_a_long_timeline_shows_the_outer_failures_with_the_entries_of_their_pods():
    failures = [f"!web failed {number}" for number in range(6)]
    timeline = build_timeline("web: ready", "db: ready", *failures, *["idle"] * 10)
    shown = [f"! web failed {number}" for number in (0, 2, 3, 4, 5)]
    assert list_texts(timeline) == ["web: ready", *shown, *["idle"] * 6, "(12 of 18 entries)"]
