"""`python -m scripts.field_table`, on made-up Go packages."""

import pytest

from scripts.field_table.__main__ import API_DIRECTORY_BY_MODULE, TABLE, main

CORE = 'const Green Hue = "green"\n'
APPS = """
// +enum
type Colour string

const (
\tRed   Colour = "red"
\tGreen        = Colour(v1.Green)
)

// A comment that the table must not contain.
type Kite struct {
\tmetav1.TypeMeta `json:""`
\t// +default="red"
\tColour *Colour `json:"colour,omitempty" protobuf:"bytes,1,opt,name=colour"`
\t// +listType=map
\t// +listMapKey=side
\t// +listMapKey=knot
\tLines  []Line      `json:"lines" patchStrategy:"merge" patchMergeKey:"side" protobuf:"bytes,2,rep,name=lines"`
\tFlown  metav1.Time `json:"flown,omitempty" protobuf:"bytes,3,opt,name=flown"`
\tSecret string      `json:"-"`
\t// Tail int32 `json:"tail" protobuf:"varint,4,opt,name=tail"`
}
"""


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.fixture
def arguments(tmp_path):
    for module in API_DIRECTORY_BY_MODULE:
        write(tmp_path / module / "go.mod", f"module {module}\n")
    write(tmp_path / "k8s.io/api/core/v1/types.go", CORE)
    write(tmp_path / "k8s.io/api/apps/v1/types.go", APPS)
    write(tmp_path / "table", "")
    return ["--table", *(str(tmp_path / name) for name in ("table", *API_DIRECTORY_BY_MODULE))]


def test_tags_and_markers_become_rows(arguments, tmp_path):
    main(arguments)
    header, *rows = (tmp_path / "table").read_text().splitlines()
    assert header == TABLE.read_text().splitlines()[0]
    assert [row.removeprefix("apps/v1\tKite\t").replace("\t", ";") for row in rows] == [
        "(inline);metav1.TypeMeta;inline;;;;;;",
        'colour;*Colour=string;pointer;1;bytes;;;"red";red|green',
        "lines;[]Line;slice-always;2;rep bytes;merge:side;map:side+knot;;",
        "flown;metav1.Time;struct-always;3;bytes;;;;",
    ]


def test_the_report_names_what_a_release_changes(arguments, tmp_path, capsys):
    main(arguments)
    capsys.readouterr()
    changed = APPS.replace("// Tail", "Tail").replace("\tFlown", "\t// Flown").replace("bytes,2", "bytes,5")
    write(tmp_path / "k8s.io/api/apps/v1/types.go", changed)
    write(tmp_path / "k8s.io/api/toys/v1/types.go", APPS)
    main(arguments)
    assert capsys.readouterr().out.splitlines() == [
        "added apps/v1.Kite.tail",
        "removed apps/v1.Kite.flown",
        "changed apps/v1.Kite.lines: proto was '2', and is '5'",
        "skipped toys/v1: add it to GENERATED in scripts/generate_api_types.py",
    ]


def test_a_missing_checkout_is_named_before_the_table_changes(arguments, tmp_path):
    with pytest.raises(SystemExit, match=r"also name a checkout of k8s\.io/metrics"):
        main(arguments[:-1])
    assert (tmp_path / "table").read_text() == ""
