"""A mistake in a scenario file is reported with its line, its field and what is allowed."""

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.scenarios.inputs.reader import read

SCENARIO = """\
# A comment
duration: 1h
nodes:
- count: 60
  capacity: {cpu: 16, memory: 64Gi}
  zones: [a, b, c]
workloads:
- name: reports
  arrivals: {poisson: 40/min}
  lifetime: 5..20m
  manifest: reports.yaml
failures:
- {at: 20m, zone: b, for: 15m}
"""


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(SCENARIO.encode("utf-8-sig"), id="byte order mark"),
        pytest.param(SCENARIO.encode("utf-16"), id="UTF-16"),
        pytest.param(SCENARIO.replace("\n", "\r\n").encode(), id="line ends of Windows"),
    ],
)
def test_a_file_can_be_saved_in_any_way(data: bytes) -> None:
    scenario = read(data, "s.yaml")
    assert scenario == read(SCENARIO.encode(), "s.yaml")
    (group,), (workload,), (failure,) = scenario.nodes, scenario.workloads, scenario.failures
    assert (scenario.duration, group.capacity["cpu"], str(workload.lifetime)) == (3600, "16", "300.0..1200.0")
    assert workload.arrivals is not None
    assert workload.arrivals.poisson == pytest.approx(2 / 3)
    assert (failure.at, failure.duration, failure.zone) == (1200, 900, "b")


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        (
            "duration: 1h",
            "duration: 1 hur",
            ":2: duration: 1 hur is not a duration such as 90s, 20m or 1h30m",
        ),
        ("duration: 1h", "duration: 0", ":2: duration: the duration must be longer than 0 s"),
        ("duration: 1h\n", "", ":2: duration is missing"),
        ("count: 60", "cuont: 60", ":4: nodes[0].cuont: there is no such field: did you mean count?"),
        ("count: 60", "x: 1", ":4: nodes[0].x: there is no such field: the fields here are name, count, "),
        ("count: 60", "count: 0", ":4: nodes[0].count: a group without max must have at least 1 node"),
        ("count: 60", "count: 6000000", ":4: nodes[0].count: an integer of at most 100000 is expected"),
        ("count: 60", "count: many", ":4: nodes[0].count: an integer is expected, not a string"),
        (
            "[a, b, c]",
            "[1, 2]",
            ":6: nodes[0].zones[0]: a string is expected, not an integer: write it in quotes",
        ),
        (
            "64Gi",
            "64 pieces",
            ":5: nodes[0].capacity.memory: 64 pieces is not an amount such as 16, 500m or 64Gi",
        ),
        ("40/min", "40", ":9: workloads[0].arrivals.poisson: 40 is not a rate above 0 such as 40/min"),
        (
            "poisson: 40/min",
            "every: 5m",
            ":9: workloads[0].arrivals: arrivals need one of poisson, burst and trace",
        ),
        ("  manifest: reports.yaml\n", "", ":8: workloads[0]: manifest is missing"),
        ("- name: reports", "- name: Reports", ":8: workloads[0].name: a lowercase RFC 1123 label must"),
        (
            "zone: b",
            "zone: d",
            ":13: failures[0]: it matches no node: there is no zone d: the choices are a, b, c",
        ),
        (
            "zone: b",
            "node: web-*",
            ":13: failures[0]: it matches no node: no node is named web-*: the choices are node-0",
        ),
        ("40/min", "40/min, from: 1h", ":9: workloads[0].arrivals.from: the simulation has ended by then"),
        ("at: 20m", "at: 2h", ":13: failures[0].at: the simulation has ended by then"),
        (
            "  lifetime",
            "\tlifetime",
            ":10: found character that cannot start any token: line 10 is indented with a tab",
        ),
        ("# A comment", "duration: 2h", ':2: key "duration" already set in map'),
        ("# A comment", "{}\n---", ":3: one YAML document is expected, and a second one begins here"),
    ],
)
def test_a_mistake_is_located_and_explained(old: str, new: str, message: str) -> None:
    assert old in SCENARIO
    with pytest.raises(ConfigFileError) as error:
        read(SCENARIO.replace(old, new, 1).encode(), "s.yaml")
    assert str(error.value).startswith(f"s.yaml{message}")
