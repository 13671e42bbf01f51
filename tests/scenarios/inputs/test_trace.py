"""A trace is read as spreadsheets save it, and a value with two meanings is refused."""

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.scenarios.inputs.arrivals import TracePodBatch
from kube.scenarios.inputs.trace import read


@pytest.mark.parametrize(
    ("text", "tasks"),
    [
        pytest.param(
            "time,duration,cpu,memory,count,priority\n1m,5m,500m,1 GB,3,100\n0,60,2,4Gi,,\n",
            (
                TracePodBatch(at=0, duration=60, requests={"cpu": "2", "memory": "4Gi"}),
                TracePodBatch(
                    at=60, duration=300, requests={"cpu": "500m", "memory": "1G"}, count=3, priority=100
                ),
            ),
            id="in any order",
        ),
        pytest.param(
            "sep=;\nArrival Time;Duration (min);CPU;Memory\n0:00:10;1,5;0,5;4 GiB\n;;;\n",
            (TracePodBatch(at=10, duration=90, requests={"cpu": "500m", "memory": "4Gi"}),),
            id="a German Excel",
        ),
        pytest.param(
            "Jobs of May\n\nStart\tEnd\n2024-05-01 10:00\t2024-05-01 10:05\n2024-05-01T09:30:00Z\t\n",
            (TracePodBatch(at=0), TracePodBatch(at=1800, duration=300)),
            id="dates below a title",
        ),
        pytest.param(
            "time\n2024/05/01\n2024.05.01 00:01\n",
            (TracePodBatch(at=0), TracePodBatch(at=60)),
            id="the year comes first",
        ),
        pytest.param(
            "cpu_milli,memory_mib,num_gpu,creation_time,deletion_time\n12000,16384,1,0,90\n",
            (
                TracePodBatch(
                    at=0, duration=90, requests={"cpu": "12", "memory": "16Gi", "nvidia.com/gpu": "1"}
                ),
            ),
            id="units in the header",
        ),
        pytest.param(
            "time,duration\n1.5E+03,1\xa0500.5\n",
            (TracePodBatch(at=1500, duration=1500.5),),
            id="large numbers",
        ),
        pytest.param(
            "time\n1767225600000\n1767225601500\n",
            (TracePodBatch(at=0), TracePodBatch(at=1.5)),
            id="milliseconds since 1970",
        ),
        pytest.param(
            "time;end\n01.03.2024 9:00;01.03.2024 09:00:30\n29.2.24;\n",
            (TracePodBatch(at=0), TracePodBatch(at=33 * 3600, duration=30)),
            id="dates with dots",
        ),
        pytest.param(
            "time,end\n12/01/2026 9:00,13/01/2026 9:00\n11/1/26,\n",
            (TracePodBatch(at=0), TracePodBatch(at=33 * 3600, duration=86400)),
            id="slashes with the day first",
        ),
        pytest.param(
            "time\n2/1/2026\n1/31/2026\n",
            (TracePodBatch(at=0), TracePodBatch(at=86400)),
            id="slashes with the month first",
        ),
        pytest.param(
            "time\n1/1/2026\n01/01/2026 0:01\n",
            (TracePodBatch(at=0), TracePodBatch(at=60)),
            id="the day equals the month",
        ),
        pytest.param(
            "time,end\n1/31/2026 12:30 AM,1/31/2026 12:30 PM\n2026-01-31 1:30:05\u202fpm,\n",
            (TracePodBatch(at=0, duration=12 * 3600), TracePodBatch(at=13 * 3600 + 5)),
            id="AM and PM",
        ),
        pytest.param("time (s)\n45400\n", (TracePodBatch(at=45400),), id="seconds that look like days"),
        pytest.param(
            "time (days)\n45400\n45401.5\n",
            (TracePodBatch(at=0), TracePodBatch(at=36 * 3600)),
            id="days since 1900",
        ),
        pytest.param(
            "time (min),memory (MiB)\n30s,2Gi\n",
            (TracePodBatch(at=30, requests={"memory": "2Gi"}),),
            id="own units",
        ),
        pytest.param(
            "time,example.com/fpga\n5,1\n",
            (TracePodBatch(at=5, requests={"example.com/fpga": "1"}),),
            id="device",
        ),
    ],
)
def test_traces_are_read_from_tables_of_all_formats(text: str, tasks: tuple[TracePodBatch, ...]) -> None:
    assert read(text.encode(), "t.csv").tasks == tasks
    assert read(text.replace("\n", "\r\n").encode("utf-16"), "t.csv").tasks == tasks


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("Jobs\ntime,cpu,CPUs\n1,1,2\n", ":2: cpu: two columns have this meaning"),
        ("time;cpu\n1;1,234\n", ":2: cpu: 1,234 can be 1.234 or 1234"),
        ("time,memory\n1,4096\n", ":2: memory: 4096 are bytes: write 4096Mi or 4096Gi"),
        ("time,cpu\n0:10,1\n", ":2: time: 0:10 can be minutes or hours"),
        (
            "time,cpu\n01/02/2024 10:00,1\n",
            ":2: time: the day and the month of 01/02/2024 10:00 can't be told apart",
        ),
        (
            "time\n13/01/2026\n01/14/2026\n",
            ": 13/01/2026 has the day first, but 01/14/2026 the month: use one order",
        ),
        ("time,cpu\n0,1\nTotal,1\n5,1\n", ":3: time: 'Total' is not a time such as 90"),
        ("job,time\nsum,1\nTotal:,3\n,\n", ":3: the row Total: seems to sum up the others"),
        ("time,end\n45400.375,45400.38\n", ":2: time: 45400.375 can be seconds, or a spreadsheet's date"),
        ("time,memory\n1,256m\n", ":2: memory: 256m are thousandths of a byte: write 256Mi or 256M"),
        ("time\n31.02.2024\n", ":2: time: '31.02.2024' is not a time"),
        ("time,cpu\n1,x\n", ":2: cpu: 'x' is not an amount such as 2"),
        ("time,cpu\n,1\n", ":2: time: the value is missing"),
        ("time,count\n1,2.5\n", ":2: count: '2.5' is not a whole number"),
        ("time,priority\n1,2e9\n", ":2: priority: '2e9' is not a whole number up to 1000000000"),
        ("time,end\n9,5\n", ":2: end: it is before the time of the row"),
        ("time,cpu\n2024-05-01 10:00,1\n5,1\n", ":3: time: either all times are dates, or none is"),
        ("when,cpu\n1,1\n", ":1: there is no header with the column time"),
        ("time\n", ": there are no rows below the header"),
    ],
)
def test_a_mistake_is_located_and_explained(text: str, message: str) -> None:
    with pytest.raises(ConfigFileError) as error:
        read(text.encode(), "t.csv")
    assert str(error.value).startswith(f"t.csv{message}")


def test_columns_without_a_meaning_are_reported() -> None:
    assert read(b"time,name,priorty\n1,a,5\n", "t.csv").warnings == (
        "t.csv: these columns are not used: name, priorty",
    )


def test_a_file_in_a_windows_code_page_is_refused_with_the_remedy() -> None:
    with pytest.raises(ConfigFileError, match=r"t\.csv:2: byte 0xF6 is not UTF-8: save the file as UTF-8"):
        read("job,time\nGröße,1\n".encode("cp1252"), "t.csv")
