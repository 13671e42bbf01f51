"""The commands of ``kube``, for tests that must cover all of them."""

import click

from kube.cli.main import kube


def leaf_commands(group: click.Group = kube, prefix: str = "") -> dict[str, click.Command]:
    """Every command that is no group, by its full name, such as ``token create``."""
    context, found = click.Context(group), dict[str, click.Command]()
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        if isinstance(command, click.Group):
            found |= leaf_commands(command, f"{prefix}{name} ")
        else:
            found[f"{prefix}{name}"] = command
    return found
