"""Rewrites kube/api/types/fields.tsv, and lists the fields that were added, removed or changed.

The checkouts are those of the Go modules k8s.io/api, apimachinery, apiextensions-apiserver, kube-aggregator
and metrics, at one tag. In kubernetes/kubernetes, they are staging/src/k8s.io/*.
"""

import re
import sys
from argparse import ArgumentParser
from collections.abc import Iterator
from pathlib import Path

from scripts.field_table.go_package import read_package
from scripts.field_table.rows import Row, build_rows
from scripts.generate_api_types import GENERATED

TABLE = Path(__file__).parents[2] / "kube/api/types/fields.tsv"
API_DIRECTORY_BY_MODULE = {
    "k8s.io/api": ".",
    "k8s.io/apimachinery": "pkg/apis",
    "k8s.io/apiextensions-apiserver": "pkg/apis",
    "k8s.io/kube-aggregator": "pkg/apis",
    "k8s.io/metrics": "pkg/apis",
}


def find_packages(checkouts: list[Path]) -> dict[str, Path]:
    """Maps names such as ``apps/v1`` to their directories."""
    modules = {}
    for checkout in checkouts:
        path = checkout / "go.mod"
        text = path.read_text(encoding="utf-8") if path.is_file() else ""
        if not (match := re.search(r"^module (\S+)", text, re.MULTILINE)):
            sys.exit(f"{checkout} is not a Go module: name the directory that has go.mod")
        modules[match[1]] = checkout
    if missing := [name for name in API_DIRECTORY_BY_MODULE if name not in modules]:
        sys.exit(f"also name a checkout of {', '.join(missing)}")
    return {
        f"{path.parent.name}/{path.name}": path
        for name, directory in API_DIRECTORY_BY_MODULE.items()
        for path in sorted((modules[name] / directory).glob("*/v[0-9]*"))
    }


def describe_changes(old_rows: list[Row], new_rows: list[Row]) -> Iterator[str]:
    old, new = ({row.path: row for row in rows} for rows in (old_rows, new_rows))
    yield from (f"added {path}" for path in new if path not in old)
    yield from (f"removed {path}" for path in old if path not in new)
    for path, row in new.items():
        for column, before, after in zip(Row._fields, old.get(path, row), row, strict=True):
            if before != after:
                yield f"changed {path}: {column} was {before!r}, and is {after!r}"


def main(arguments: list[str]) -> None:
    parser = ArgumentParser(prog="python -m scripts.field_table", description=__doc__)
    parser.add_argument("checkouts", nargs="+", type=Path, metavar="CHECKOUT")
    parser.add_argument("--table", type=Path, default=TABLE, help="update a copy of the table instead")
    options = parser.parse_args(arguments)
    directories = find_packages(options.checkouts)
    old = [Row(*line.split("\t")) for line in options.table.read_text(encoding="utf-8").splitlines()[1:]]
    new = [
        row
        for name in sorted(directories.keys() & GENERATED)
        for row in build_rows(name, read_package(directories[name], directories["core/v1"]))
    ]
    options.table.write_text("".join("\t".join(row) + "\n" for row in (Row._fields, *new)), encoding="utf-8")
    sys.stdout.writelines(f"{line}\n" for line in describe_changes(old, new))
    for name in directories:
        if re.search(r"/v\d+$", name) and name not in GENERATED and not name.startswith("test"):
            sys.stdout.write(f"skipped {name}: add it to GENERATED in scripts/generate_api_types.py\n")


if __name__ == "__main__":
    main(sys.argv[1:])
