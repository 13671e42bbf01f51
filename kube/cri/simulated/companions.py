"""Stands in for a *companion*: a container without a rule, in a pod whose other containers run programs.

It is simulated, on every kind of node. But a program may rely on an init container that waits for a Service, so
that one really waits.
"""

from collections.abc import Callable
from contextlib import closing, suppress
from math import inf
from typing import Any, Final

from msgspec.structs import replace

from kube.api.validation.checks import parse_ip
from kube.base.unpatched import asyncio
from kube.cri.interface import CONTAINER_TYPE, ContainerConfig
from kube.cri.programs.network import LoopbackNetwork
from kube.cri.programs.rules import ImageRule
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.simulated.plain_commands import CommandEffects, simulate_command
from kube.cri.simulated.wait_loops import AwaitedService, parse_wait_loop

_ANNOTATION: Final = "kube-actors.dev/companion"
_RETRY_SECONDS: Final = 0.5
_RESET_SECONDS: Final = 1.0
"""A relay accepts every connection, and resets it within this time if no pod listens."""


def mark_as_companion(config: ContainerConfig) -> ContainerConfig:
    return replace(config, annotations={**config.annotations, _ANNOTATION: "true"})


def is_companion(config: ContainerConfig) -> bool:
    return _ANNOTATION in config.annotations


def find_container_rule(programs: HostProgramRunner, config: ContainerConfig) -> ImageRule | None:
    if is_companion(config):
        return _build_rule(config, programs.network, programs.has_rule)
    return programs.find_image_rule(config.image)


def _build_rule(
    config: ContainerConfig, network: LoopbackNetwork, has_rule: Callable[[str], bool]
) -> ImageRule:
    words = (*config.command, *config.args)

    async def run(pod: Any) -> int:
        if config.annotations.get(CONTAINER_TYPE) != "init":
            return await _simulate(pod, words, inf)
        for service in parse_wait_loop(words, pod.namespace, pod.environment):
            pod.log(f"waiting for {service.host}")
            while not await is_up(pod, service):  # the command polls too
                await asyncio.sleep(_RETRY_SECONDS)
        return await _simulate(pod, words, 0)

    async def is_up(pod: Any, service: AwaitedService) -> bool:
        if parse_ip(service.host) is None:
            servers = await network.find_ready_pods(service.host, pod.namespace)
            if servers is None:
                return False
            images = [each.image for server in servers for each in server.spec.containers]
            is_simulated = bool(images) and not any(map(has_rule, images))
            if is_simulated or not service.port:
                return True
        return await _accepts_connections(pod, service)

    return ImageRule(image=config.image, run=run)


async def _simulate(pod: Any, words: tuple[str, ...], default_seconds: float) -> int:
    effects = simulate_command(words, tuple(pod.environment.items())) if words else None
    effects = effects or CommandEffects(default_seconds, 0, ())
    for _, line in effects.output:
        pod.log(line)
    if effects.run_time == inf:
        with suppress(asyncio.CancelledError):  # like a simulated container, it stops with the exit code 0
            await asyncio.Event().wait()
        return 0
    await asyncio.sleep(effects.run_time)
    return effects.exit_code


async def _accepts_connections(pod: Any, service: AwaitedService) -> bool:
    try:
        reader, writer = await asyncio.open_connection(*await pod.address(*service))
    except LookupError, OSError:
        return False
    with closing(writer):
        try:
            async with asyncio.timeout(_RESET_SECONDS):
                return bool(await reader.read(1))
        except TimeoutError:
            return True
        except OSError:
            return False
