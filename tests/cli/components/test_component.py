"""What the components that run alone learn from their API server."""

import pytest

from kube import Cluster
from kube.api.resources import OPTIONAL_VERSIONS
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.cli.components.election import discover_served_resources
from kube.client.http.transport import HTTPTransport
from kube.client.kinds import resolve_resource


@pytest.mark.parametrize("is_served", [True, False])
async def test_versions_that_are_off_by_default_are_used_if_the_server_has_them(is_served):
    config = dict.fromkeys(OPTIONAL_VERSIONS, is_served)
    async with Cluster(nodes=0, listen=("127.0.0.1", 0), runtime_config=config) as cluster:
        transport = HTTPTransport(cluster.kubeconfig().connection())
        try:
            table = await discover_served_resources(transport)
        finally:
            await transport.aclose()
        if is_served:
            assert resolve_resource(table, PodGroup).plural == "podgroups"
        else:
            with pytest.raises(LookupError):
                resolve_resource(table, PodGroup)
