"""`kube store serve` without fsync, to compare with etcd's --unsafe-no-fsync.

The product deliberately has no such option.
"""

import os
from typing import Any

from kube.cli.main import main
from kube.store.wal import disk


def no_sync(descriptor: Any) -> None:
    """Leave flushing to the operating system."""


if __name__ == "__main__":
    disk._fdatasync = no_sync  # type: ignore[assignment]  # noqa: SLF001  # deliberately not an option
    os.fsync = no_sync  # type: ignore[assignment]  # used for directories after a rename
    main()
