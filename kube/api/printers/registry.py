"""Looks up the table printer for each kind."""

from functools import cache
from importlib import import_module
from typing import Final

from kube.api.printers.columns import (
    DEFAULT,
    NAME_AND_AGE,
    Printers,
    TablePrinter,
    build_column,
    printer_with_name_and_age,
)
from kube.api.printers.pods import POD

MODULES: Final = ("cluster", "extension", "network", "storage", "workloads")

_NAME_AND_AGE: Final = (
    ("", "ServiceAccount"),
    ("resource.k8s.io", "DeviceClass"),
    ("resource.k8s.io", "ResourceClaimTemplate"),
    ("scheduling.k8s.io", "PodGroup"),
    ("scheduling.k8s.io", "Workload"),
)
_EARLIER_PRINTERS: Final = frozendict(
    {
        ("", "ServiceAccount"): (
            "1.35",
            printer_with_name_and_age(
                build_column(
                    "Secrets", "The number of Secrets that it lists.", lambda account: len(account.secrets)
                )
            ),
        ),
        ("apiextensions.k8s.io", "CustomResourceDefinition"): ("1.37", DEFAULT),
    }
)
"""For each kind whose columns have changed: the release that changed them, and the printer before it."""


@cache
def load_printers() -> Printers:
    """Returns all printers by group and kind, importing their modules on first use."""
    every = {("", "Pod"): POD}
    for module in MODULES:
        every.update(import_module(f"kube.api.printers.{module}").PRINTERS)
    every.update(dict.fromkeys(_NAME_AND_AGE, NAME_AND_AGE))
    every["events.k8s.io", "Event"] = every["", "Event"]
    return every


def printer_for(group: str, kind: str) -> TablePrinter:
    """The printer of a kind, or the default printer."""
    return load_printers().get((group, kind), DEFAULT)


def find_earlier_printer(group: str, kind: str, release: str) -> TablePrinter | None:
    """Returns the kind's printer in an older Kubernetes version, if it differs from the latest."""
    changed_in, printer = _EARLIER_PRINTERS.get((group, kind), ("", None))
    return printer if release < changed_in else None
