"""The steps in the life of the CronJob operator, as the guide to webhooks gives them, and a client that never pauses."""

import asyncio
import shutil
import subprocess
import sys
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

from kube import ApiError, ConflictError, ForbiddenError, InvalidError, NotFoundError, to_dict
from tests.sdk.test_cronjob_example import EXAMPLE, V1, V2, create_until_refused, cron_job

V3 = ("batch.example.com", "v3", "cronjobs")
CRD = "crd/cronjobs.batch.example.com"
NAMESPACES = ("blog", "shop", "wiki")
TIMEOUT = 180


def write_releases(folder):
    for name in ("old", "new"):
        shutil.copytree(EXAMPLE, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    (folder / "new/cronjob_api.py").rename(folder / "new/previous_api.py")
    shutil.copy(Path(__file__).with_name("next_api.py"), folder / "new/cronjob_api.py")


async def wait_until(check):
    async with asyncio.timeout(TIMEOUT):
        while not await check():  # noqa: ASYNC110  # other processes change the result
            await asyncio.sleep(0.1)


class Story:
    def __init__(self, client, folder, *crd_options):
        self.client = client
        self.folder = folder
        self.rounds = dict.fromkeys(NAMESPACES, 0)
        self._crd_options = (f"--webhook-ca={folder}/ca.crt", *crd_options)

    async def apply_crd(self, release):
        command = [
            sys.executable,
            "-m",
            "kube",
            "crd",
            self.folder / release / "cronjobs.py",
            *self._crd_options,
        ]
        await self.client.apply(await asyncio.to_thread(subprocess.check_output, command), force=True)

    @asynccontextmanager
    async def traffic(self):
        """Creates objects that the next release's class rejects. Any failed request then fails the block."""
        await wait_until(self._is_validated)
        for namespace in NAMESPACES:
            await self.client.create(
                {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
            )
            for name in ("unfit", "doomed"):
                unfit = await self.client.create(
                    cron_job(name, successfulJobsHistoryLimit=50), namespace=namespace
                )
                await self.client.wait_for(unfit, lambda it: it.metadata.finalizers, timeout=TIMEOUT)
        done = asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            for namespace in NAMESPACES:
                tasks.create_task(self._write(namespace, done))
            yield
            done.set()

    async def _is_validated(self):
        with pytest.raises(ApiError) as raised:
            await create_until_refused(self.client, cron_job("bad", schedule="daily"))
        return isinstance(raised.value, ForbiddenError)

    async def _write(self, namespace, done):
        client = self.client
        while not done.is_set():
            number = self.rounds[namespace]
            made = await client.create(cron_job(f"c{number}"), namespace=namespace)
            assert made.spec["failedJobsHistoryLimit"] == 3
            schedule = {"minute": str(number % 60)}
            await client.apply(
                cron_job("applied", "v2", schedule=schedule, suspend=True), namespace=namespace
            )
            await client.patch(
                V1, "unfit", {"metadata": {"labels": {"round": str(number)}}}, namespace=namespace
            )
            with pytest.raises(InvalidError):
                await client.create(cron_job("empty", "v2") | {"spec": {}}, namespace=namespace)
            assert {each.spec["image"] for each in await client.list(V2, namespace=namespace)} == {"a"}
            await client.delete(made)
            self.rounds[namespace] += 1
            await asyncio.sleep(0.2)  # the pods have half a core

    async def let_clients_write(self):
        async def has_advanced():
            return all(self.rounds[each] >= before[each] + 2 for each in NAMESPACES)

        before = dict(self.rounds)
        await wait_until(has_advanced)

    async def upgrade(self, roll_out):
        await roll_out("new")
        await self.let_clients_write()
        await self.apply_crd("new")
        await self.let_clients_write()
        assert (await self.client.get(CRD)).status.stored_versions == ("v1", "v3")
        assert [each.spec["keep"] for each in await self.client.list(V3)].count(50) == 2 * len(NAMESPACES)
        for namespace in NAMESPACES:
            await self.client.delete(V3, "doomed", namespace=namespace)
            await self.client.wait_for_deletion(V3, "doomed", namespace=namespace, timeout=TIMEOUT)

    async def roll_back(self, roll_out):
        client = self.client
        crd = to_dict(await client.get(CRD))
        for version in crd["spec"]["versions"]:
            version.update(storage=version["name"] == "v1", served=version["name"] != "v3")
        await client.patch(CRD, {"spec": crd["spec"]}, type="merge")
        await self.let_clients_write()
        for each in await client.list(V1):
            await self._store_without_v3(each)
        await client.patch(CRD, {"status": {"storedVersions": ["v1"]}}, subresource="status")
        await self.apply_crd("old")
        await self.let_clients_write()
        await roll_out("old")
        await self.let_clients_write()
        for namespace in NAMESPACES:
            assert (await client.get(V1, "unfit", namespace=namespace)).spec[
                "successfulJobsHistoryLimit"
            ] == 50

    async def _store_without_v3(self, obj):
        """kube-apiserver refuses to apply to an object whose managedFields name a version that its CRD lacks."""
        while obj := await self.client.get(obj, missing_ok=True):
            tree = to_dict(obj)
            kept = [
                each for each in tree["metadata"]["managedFields"] if not each["apiVersion"].endswith("/v3")
            ]
            tree["metadata"]["managedFields"] = kept or [{}]
            with suppress(ConflictError, NotFoundError):
                await self.client.update(tree)
                return

    async def delete_crd(self):
        await self.client.delete(CRD)
        await self.client.wait_for_deletion(CRD, timeout=TIMEOUT)
        for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
            await self.client.delete(kind, "cronjobs")
