"""``kube doctor``: checks which container runtimes work on this machine."""

import json

import click

from kube.cli.flags.options import output_option
from kube.cli.runner import run
from kube.cri.runtimes import (
    AUTO,
    NAMES,
    RuntimeCheckResult,
    RuntimeChoice,
    check_runtime,
    choose_best_runtime,
)


@click.command()
@output_option
def doctor(output: str) -> None:
    """Test each container runtime on this machine, and suggest fixes for those that fail.

    Each test runs one container as your user, in separate Linux namespaces. Nothing is installed, changed or
    left behind. The exit code is 0 even if a runtime does not work.
    """
    verdicts, auto = run(_check_all_runtimes())
    if output == "json":
        runtimes = [
            {"name": name, "works": works, "found": text, "remedy": remedy, "command": command}
            for name, (works, (text, remedy, command)) in verdicts.items()
        ]
        click.echo(json.dumps({"runtimes": runtimes, "auto": auto._asdict()}))
        return
    for name, (works, (text, remedy, command)) in verdicts.items():
        click.echo(f"{name:12}{'works' if works else 'does not work'}: {text}")
        if remedy:
            click.echo(f"{'':12}{remedy}{':' if command else '.'}")
        if command:
            click.echo(f"{'':14}{command}")
    hint = (
        ", because only root's containers have limits"
        if auto.name == "simulated" and verdicts["oci"].works
        else ""
    )
    click.echo(f"{AUTO:12}chooses {auto.name}{hint}")


async def _check_all_runtimes() -> tuple[dict[str, RuntimeCheckResult], RuntimeChoice]:
    verdicts = {name: await check_runtime(name) for name in NAMES if name != AUTO}

    async def get_cached_result(name: str) -> RuntimeCheckResult:
        return verdicts[name]

    return verdicts, await choose_best_runtime(get_cached_result)
