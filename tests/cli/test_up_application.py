"""The manifests of ``kube up -f``."""

import pytest

from kube.cli.errors import CommandError
from kube.cli.up.application import read_manifests


def test_services_come_first_and_what_is_left_out_gets_a_warning(tmp_path, capsys):
    (tmp_path / "more").mkdir()
    for name, kind in (("a", "Pod"), ("b", "Service"), ("more/c", "Secret")):
        (tmp_path / f"{name}.yaml").write_text(
            f"apiVersion: v1\nkind: {kind}\nmetadata:\n  name: old\n  name: new"
        )
    items = read_manifests([tmp_path], recursive=False)
    assert [(each.type[1], each.tree["metadata"]["name"]) for each in items] == [
        ("Service", "new"),
        ("Pod", "new"),
    ]
    warnings = capsys.readouterr().err
    assert ("--recursive" in warnings, warnings.count("last value is used")) == (True, 2)


def test_a_missing_file_is_named(tmp_path):
    with pytest.raises(CommandError, match="absent"):
        read_manifests([tmp_path / "absent"], recursive=True)
