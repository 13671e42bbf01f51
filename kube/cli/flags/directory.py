"""The click parameter type for ``--data-dir``."""

from pathlib import Path
from typing import Any, Final

import click


class _NonEmptyDirectoryPathType(click.Path):
    """Rejects an empty path. click would treat it as the working directory, but it usually comes from an
    unset shell variable.
    """

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if not value:
            self.fail("the value is empty: name a directory", param, ctx)
        return super().convert(value, param, ctx)


DATA_DIRECTORY: Final = _NonEmptyDirectoryPathType(path_type=Path, file_okay=False)
EXISTING_DATA_DIRECTORY: Final = _NonEmptyDirectoryPathType(path_type=Path, file_okay=False, exists=True)
