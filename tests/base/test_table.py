"""Tables for terminals."""

from kube.base.table import format_table


def test_a_cell_cannot_move_the_cursor_or_break_the_alignment():
    table = format_table(["name", "x"], [["a\x1b[2J\n", "é"], ["b", "c"]])
    assert table.splitlines() == ["NAME         X", r"a\x1b[2J\n   é", "b            c"]
