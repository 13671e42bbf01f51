"""A CRD that changes during a request."""

import asyncio
from contextlib import suppress

import pytest

from kube import NotFoundError
from tests.integration.interruptions.sweep import at_each_iteration
from tests.integration.interruptions.test_controller import new_cluster
from tests.sdk.sites import Site, site
from tests.sdk.test_webhooks import SiteV2, from_v2, serving, to_v2

pytestmark = pytest.mark.long
UNSERVE_V2 = [{"op": "replace", "path": "/spec/versions/1/served", "value": False}]


async def convert_slowly(obj: Site) -> SiteV2:
    await asyncio.sleep(0.1)
    return to_v2(obj)


@at_each_iteration
async def test_an_apply_succeeds_while_the_version_of_another_manager_stops_being_served(interrupt):
    async with (
        new_cluster(Site, SiteV2) as cluster,
        serving(client := cluster.client, Site, convert=[convert_slowly, from_v2]),
    ):
        await client.create(to_v2(site()))
        await interrupt(
            client.apply(site(host="a")), lambda: client.patch("crd/sites.example.com", UNSERVE_V2)
        )
        assert (await client.get(Site, "shop")).spec.host == "a"


@at_each_iteration
async def test_a_write_keeps_the_other_managers_while_its_own_version_stops_being_served(interrupt):
    async def write():
        with suppress(LookupError, NotFoundError):
            await client.patch(SiteV2, "shop", {"metadata": {"labels": {"a": "b"}}})

    async with (
        new_cluster(Site, SiteV2) as cluster,
        serving(client := cluster.client, Site, convert=[convert_slowly, from_v2]),
    ):
        await client.apply(site())
        await interrupt(write(), lambda: client.patch("crd/sites.example.com", UNSERVE_V2))
        assert "Apply" in [
            each.operation for each in (await client.get(Site, "shop")).metadata.managed_fields
        ]
