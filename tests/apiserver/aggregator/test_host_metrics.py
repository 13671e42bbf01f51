"""The external metrics API of a cluster whose program provides no metrics."""

import pytest
from msgspec.structs import replace

from kube import ApiError, Cluster
from kube.api.resources.extension import EXTERNAL_METRICS


async def test_without_functions_the_error_does_not_blame_their_names():
    async with Cluster(nodes=0) as cluster:
        with pytest.raises(ApiError) as raised:
            await cluster.reader.list(replace(EXTERNAL_METRICS, place="queue"), namespace="default")
    assert "external_metrics" not in str(raised.value)
