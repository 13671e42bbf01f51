"""Loads the scheduler configuration file for ``kube scheduler --config`` and ``kube up --scheduler-config``."""

from pathlib import Path
from typing import TYPE_CHECKING

from kube.cli.errors import CommandError, warn

if TYPE_CHECKING:
    from kube.scheduler.config.load import SchedulerConfiguration


def read_scheduler_config(file: Path, *, warns: bool = True) -> "SchedulerConfiguration":
    """Reads the configuration. Raises CommandError with the validation errors."""
    from kube.apimachinery.config_files import ConfigurationError  # noqa: PLC0415  # lazy import: a config file is rarely used
    from kube.scheduler.config.load import load_scheduler_config  # noqa: PLC0415  # lazy import: a config file is rarely used

    try:
        found = load_scheduler_config(file.read_bytes(), name=str(file))
    except (ConfigurationError, OSError) as error:
        raise CommandError(str(error)) from None
    if warns:
        warn(found.warnings)
    return found
