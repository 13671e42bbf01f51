"""``kube env``. tests/docs/test_watching.py uses its variables with curl and a browser."""

import asyncio
import json
import ssl

import aiohttp
import click
import pytest

from kube import Cluster, write_kubeconfig
from kube.cli import env as command


async def test_the_token_has_the_rights_of_its_role(tmp_path, capsys):
    async def env(role):
        arguments = ["--kubeconfig", str(tmp_path / "config"), "--role", role, "--output", "json"]
        await asyncio.to_thread(command.env.main, arguments, standalone_mode=False)
        return json.loads(capsys.readouterr().out)

    async with Cluster(nodes=0, listen=("127.0.0.1", 0)) as cluster:
        write_kubeconfig(tmp_path / "config", cluster.kubeconfig())
        with pytest.raises(click.ClickException, match='"viewer" not found'):
            await env("viewer")
        await env("system:heapster")
        given = await env("system:heapster")
        headers = {"Authorization": f"Bearer {given['KUBE_TOKEN']}"}
        trust = ssl.create_default_context(cafile=given["KUBE_CA"])
        async with aiohttp.ClientSession(given["KUBE_URL"], headers=headers) as http:
            for resource, status in {"pods": 200, "secrets": 403}.items():
                async with http.get(f"/api/v1/{resource}", ssl=trust) as answer:
                    assert answer.status == status


@pytest.mark.long
async def test_a_store_without_a_quorum_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(command, "READ_SECONDS", 0.2)
    async with Cluster(
        nodes=0, replicas=3, scheduler=False, controllers=(), listen=("127.0.0.1", 0)
    ) as cluster:
        write_kubeconfig(tmp_path / "config", cluster.kubeconfig())
        for member in (1, 2):
            await cluster.store.stop_member(member)
        arguments = ["--kubeconfig", str(tmp_path / "config")]
        with pytest.raises(click.ClickException, match="no quorum"):
            await asyncio.to_thread(command.env.main, arguments, standalone_mode=False)
        await cluster.store.start_member(1)
