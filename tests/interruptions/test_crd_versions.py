"""A CRD that changes during a request."""

import asyncio

import pytest

from tests.interruptions.sweep import at_each_iteration
from tests.interruptions.test_controller import new_cluster
from tests.sdk.sites import Site, site
from tests.sdk.test_webhooks import SiteV2, from_v2, serving, to_v2


@pytest.mark.long
@at_each_iteration
async def test_an_apply_succeeds_while_the_version_of_another_manager_stops_being_served(interrupt):
    async def convert_slowly(obj: Site) -> SiteV2:
        await asyncio.sleep(0.1)
        return to_v2(obj)

    patch = [{"op": "replace", "path": "/spec/versions/1/served", "value": False}]
    async with (
        new_cluster(Site, SiteV2) as cluster,
        serving(client := cluster.client, Site, convert=[convert_slowly, from_v2]),
    ):
        await client.create(to_v2(site()))
        await interrupt(client.apply(site(host="a")), lambda: client.patch("crd/sites.example.com", patch))
        assert (await client.get(Site, "shop")).spec.host == "a"
