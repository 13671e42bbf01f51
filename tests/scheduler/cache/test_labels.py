from kube.scheduler.cache.labels import LabelColumns
from tests.scheduler.cache.description import read_node_labels_from_arrays


def test_a_value_and_its_key_last_until_their_last_node_loses_them():
    labels = LabelColumns()
    for row in (0, 1):
        labels.update_node(row, {}, {"zone": "a"})
    labels.column("zone")
    labels.update_node(0, {"zone": "a"}, {})
    assert read_node_labels_from_arrays(labels, 1) == {"zone": "a"}
    labels.update_node(1, {"zone": "a"}, {})
    assert read_node_labels_from_arrays(labels, 1) == {}


def test_codes_are_reused_except_that_of_a_missing_label():
    column = LabelColumns().column("zone")
    for value in (None, *"abcdef"):
        column.put(0, value)
    assert (len(column.values), column.index) == (3, {None: 0, "f": column.codes[0]})
