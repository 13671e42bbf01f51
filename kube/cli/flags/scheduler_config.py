"""Loads the scheduler configuration file for ``kube scheduler --config`` and ``kube up --scheduler-config``."""

from pathlib import Path

from kube.cli.errors import CommandError, warn
lazy from kube.apimachinery.config_files import ConfigurationError
lazy from kube.scheduler.config.load import SchedulerConfiguration, load_scheduler_config


def read_scheduler_config(file: Path, *, warns: bool = True) -> SchedulerConfiguration:
    """Reads the configuration. Raises CommandError with the validation errors."""
    try:
        found = load_scheduler_config(file.read_bytes(), name=str(file))
    except (ConfigurationError, OSError) as error:
        raise CommandError(str(error)) from None
    if warns:
        warn(found.warnings)
    return found
