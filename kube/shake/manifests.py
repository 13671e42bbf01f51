"""Reads the samples, and installs the setup."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from kube.cluster.cluster import Cluster
from kube.operators.deployment import (
    Json,
    OperatorDeployment,
    adapt_operator,
    describe_missing_certificates,
    find_operator,
)
from kube.operators.errors import OperatorError
from kube.operators.installation import Installation, read_objects, reporting_errors, wait_for_pod
from kube.shake.settings import ShakeSettings, ShakeSetupError

OPERATOR_NODE: Final = "shake-operator"
"""The simulated node that holds the operator's pod if the other nodes are real."""


@contextmanager
def reporting_setup_errors() -> Iterator[None]:
    try:
        with reporting_errors():
            yield
    except OperatorError as error:
        raise ShakeSetupError(f"the set-up has failed: {error}") from None


def read_manifests(source: Any) -> list[Json]:
    """Returns objects that the caller may modify. Raises ShakeSetupError."""
    with reporting_setup_errors():
        return read_objects(source)


async def apply_setup_manifests(
    cluster: Cluster, settings: ShakeSettings, notes: list[str]
) -> OperatorDeployment | None:
    """Returns the container that the operator's process replaces, if there is one. Raises ShakeSetupError."""
    with reporting_setup_errors():
        installation = await Installation.read(cluster.client, settings.setup or None, cluster)
        deployed = None
        if (found := find_operator(installation.objects, settings.image, "--program")) is None:
            await installation.apply()
        else:
            if missing := next(describe_missing_certificates(installation.objects), None):
                raise OperatorError(missing)
            deployed = adapt_operator(installation.objects, found, replicas=1)
            if settings.has_real_nodes:
                found.pod_spec.update(nodeName=OPERATOR_NODE, nodeSelector=None, affinity=None)
            await installation.apply(
                found.workload, partial(wait_for_pod, cluster.client, deployed, settings.timeout)
            )
        if settings.setup:
            await cluster.settled(settings.quiet, timeout=settings.timeout)
    notes += installation.notes
    return deployed
