"""``kube scheduler``: runs only the scheduler, against any API server."""

from pathlib import Path
from typing import Any, Final

import click

from kube.actors.runtime.errors import ActorError
from kube.actors.runtime.system import ActorSystem
from kube.actors.scheduler.actor import SchedulerActor, WaitSchedulerSynced
from kube.api.resources import ResourceTable
from kube.cli.components.component import add_component_cli_options, run_component
from kube.cli.components.election import with_leader_election
from kube.cli.flags.leader_election import add_leader_election_options, make_lease_options_decorator
from kube.cli.flags.options import is_flag_set
from kube.cli.flags.scheduler_config import read_scheduler_config
from kube.cli.flags.serving import make_serving_options_decorator
from kube.client.interface import Transport

_ELECTION_DURATION_FIELDS: Final = ("lease_duration", "renew_deadline", "retry_period")
_READINESS_TIMEOUT_SECONDS: Final = 0.5


@click.command()
@click.option(
    "--config",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A KubeSchedulerConfiguration: profiles, plugins, extenders, leader election. Flags take precedence.",
)
@add_component_cli_options
@add_leader_election_options
@make_lease_options_decorator("kube-scheduler")
@make_serving_options_decorator(10259)
def scheduler(config: Path | None, kubeconfig: Path | None, log_level: str, **leader_election: Any) -> None:
    """Run a standalone scheduler against an API server."""
    options: dict[str, Any] = {}
    if config is not None:
        found = read_scheduler_config(config)
        options = found.to_scheduler_kwargs()
        if kubeconfig is None and found.kubeconfig:
            kubeconfig = Path(found.kubeconfig)
        lease_name, lease_namespace = found.lease
        written: dict[str, Any] = {
            "leader_elect": found.leader_election is not None,
            "lease_name": lease_name,
            "lease_namespace": lease_namespace,
        }
        if found.leader_election is not None:
            written |= {name: getattr(found.leader_election, name) for name in _ELECTION_DURATION_FIELDS}
        leader_election |= {name: value for name, value in written.items() if not is_flag_set(name)}

    def create_scheduler(transport: Transport, resources: ResourceTable) -> SchedulerActor:
        return SchedulerActor(transport, resources=resources, **options)

    run_component(
        "scheduler",
        kubeconfig,
        log_level,
        with_leader_election("scheduler", create_scheduler, **leader_election),
        {"sched-handler-sync": _check_caches_synced},
    )


async def _check_caches_synced(system: ActorSystem) -> str:
    """A standby has no scheduler, and is ready once it takes part in the election."""
    problem = "handlers are not fully synchronized"
    if (running := system.lookup("/scheduler")) is None:
        return "" if system.lookup("/scheduler-election") else problem
    try:
        await running.ask(WaitSchedulerSynced(), timeout=_READINESS_TIMEOUT_SECONDS)
    except ActorError:
        return problem
    return ""
