"""Click passes options by name, so neither mypy nor an import notices a parameter that was renamed alone."""

import inspect

import click
import pytest

from kube.cli.main import kube


def commands(command, path="kube"):
    if command.callback is not None and command.params:
        yield pytest.param(command, id=path)
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from commands(command.get_command(context, name), f"{path} {name}")


@pytest.mark.parametrize("command", list(commands(kube)))
def test_a_command_declares_every_parameter_that_its_callback_requires(command):
    parameters = inspect.signature(command.callback).parameters.values()
    required = {
        each.name
        for each in parameters
        if each.default is each.empty
        and each.kind is not each.VAR_KEYWORD
        and each.annotation is not click.Context
    }
    assert required <= {each.name for each in command.params}
