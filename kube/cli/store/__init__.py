"""``kube store``: the commands for a standalone store. Each command's module is imported on demand."""

from typing import Final

import click

from kube.cli.main import LazyGroup

COMMANDS: Final = {
    "serve": ("kube.cli.store.serve", "Serve etcd's gRPC API from a store in this process."),
    "member": ("kube.cli.store.member", "Run one member of a store whose other members are elsewhere."),
    "snapshot": ("kube.cli.store.snapshot", "Save, restore and describe backups of the store."),
}
"""The subcommands, in the format of ``kube.cli.main.COMMANDS``."""


@click.group(cls=LazyGroup, table=COMMANDS, context_settings={"help_option_names": ["-h", "--help"]})
def store() -> None:
    """Run and back up a standalone key-value store, which can replace etcd."""
