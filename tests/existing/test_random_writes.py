"""A test, its operator, an operator in the cluster and a stranger write at random, while the network fails."""

import asyncio
from contextlib import suppress
from itertools import count

from kube.apimachinery.errors import ApiError
from kube.client.errors import ConnectionFailedError
from tests.existing.world import (
    APPLY,
    NAMESPACES,
    DatabaseOperator,
    build,
    locate,
    lose_request,
    lose_response,
    open_world,
    refer_to,
)
from tests.models import for_each_seed, now

JSON_PATCH = "application/json-patch+json"
NAMES = ("w", "x", "y", "z")
KEYS = ("one", "two", "three")
"""The test never removes the last, and the stranger no other: nothing can show that both have removed a key."""


class Network:
    def __init__(self, world, rng):
        self.loss = 0.0
        self.down_until = 0.0
        self._world = world
        self._rng = rng

    async def __call__(self, request, deliver):
        rng = self._rng
        await asyncio.sleep(rng.uniform(0, 0.1))
        if now() < self.down_until:
            raise ConnectionFailedError("connection refused", refused=True)
        if rng.random() >= (self.loss / 10 if request.method == "GET" else self.loss):
            return await deliver()
        if rng.random() < 0.1:  # an outage begins with this request
            self.down_until = now() + rng.choice((1, 5))
        return await rng.choice((lose_request, lose_response, lose_response, self._deliver_late))(
            request, deliver
        )

    async def _deliver_late(self, request, deliver):
        async def deliver_later():
            await asyncio.sleep(self._rng.uniform(0, 5))
            await deliver()

        self._world.tasks.start(deliver_later(), name="late")
        await lose_request(request)


class Writers:
    def __init__(self, world, rng):
        self.expected = {}
        """The data of the stranger's ConfigMaps, by UID."""
        self._world = world
        self._rng = rng
        self._values = (f"v{number}" for number in count())

    def _choose(self):
        return self._rng.choice("ab"), self._rng.choice(NAMES)

    async def write_as_stranger(self):
        rng, direct = self._rng, self._world.direct
        namespace, name = self._choose()
        path = locate("configmaps", namespace, name)
        data = {rng.choice(KEYS): next(self._values)}
        found = await direct("GET", path)
        if found is None:
            agent = rng.choice(("stranger", "test"))  # both may use kubectl
            body = build("ConfigMap", name, data=data)
            if created := await direct("POST", locate("configmaps", namespace), body, agent=agent):
                self.expected[created["metadata"]["uid"]] = data
        elif (uid := found["metadata"]["uid"]) in self.expected:
            if rng.random() < 0.15:
                await direct("DELETE", path)
                del self.expected[uid]
                return
            if rng.random() < 0.2 and "three" in self.expected[uid]:
                data = {"three": None}
            assert await direct("PATCH", path, {"data": data})
            self.expected[uid] = {key: value for key, value in (self.expected[uid] | data).items() if value}

    async def write_as_test(self, agent="test"):
        rng, namespace, name = self._rng, *self._choose()
        path, collection = locate("configmaps", namespace, name), locate("configmaps", namespace)
        data = {rng.choice(KEYS): next(self._values)}
        body = build("ConfigMap", name, data=data)
        method, target, sent, content_type = rng.choice(
            (
                ("POST", collection, body, None),
                ("POST", collection, build("ConfigMap", "", {"generateName": "x-"}, data=data), None),
                ("PATCH", path, {"data": data}, None),
                ("PATCH", path, {"data": data}, None),
                ("PATCH", path, {"data": {rng.choice(KEYS[:2]): None}}, None),
                ("PATCH", path, {"metadata": {"labels": data, "finalizers": ["example.com/ended"]}}, None),
                (
                    "PATCH",
                    path,
                    [{"op": "add", "path": "/data/one", "value": next(self._values)}],
                    JSON_PATCH,
                ),
                ("PATCH", f"{path}?fieldManager=applier-{next(self._values)}&force=true", body, APPLY),
                ("DELETE", path, None, None),
                ("DELETE", f"{collection}?fieldSelector=metadata.name%3D{name}", None, None),
            )
        )
        if "finalizers" in str(sent) and not await self._is_the_tests(path):
            del sent["metadata"]["finalizers"]  # the stranger's deletion must take effect at once
        with suppress(ApiError):
            await self._world.proxied(method, target, sent, agent=agent, content_type=content_type)

    async def _is_the_tests(self, path):
        found = await self._world.direct("GET", path)
        return found is not None and found["metadata"]["uid"] in self._world.created

    async def write_as_local_operator(self):
        await self.write_as_test("operator-under-test")

    async def add_database(self):
        """The test creates it, or the cluster does so for the test's Secret."""
        namespace, name = self._rng.choice("abc"), next(self._values)
        with suppress(ApiError):
            if namespace == "c":
                await self._world.proxied("POST", NAMESPACES, build("Namespace", "c"))
            secret = await self._world.proxied("POST", locate("secrets", namespace), build("Secret", name))
            send = self._world.direct if namespace == "c" else self._world.proxied
            database = await send("POST", locate("databases", namespace), build("Database", name))
            child = build("ConfigMap", name, refer_to(self._rng.choice((secret, database))))
            await self._world.direct("POST", locate("configmaps", namespace), child, agent="operator")

    async def repeat(self, write, times):
        for _ in range(times):
            await asyncio.sleep(self._rng.uniform(0, 3 / times))
            await write()


@for_each_seed
async def test_the_tests_objects_go_and_all_others_are_as_their_owners_left_them(rng):
    async with open_world() as world:
        writers, operator = Writers(world, rng), DatabaseOperator(world)
        network = world.disturb = Network(world, rng)
        await writers.repeat(writers.write_as_stranger, 5)
        failures = []
        for _ in range(2):
            network.loss = network.down_until = 0
            await world.guard.begin({})
            network.loss = 0.25
            await asyncio.gather(
                writers.repeat(writers.write_as_test, 12),
                writers.repeat(writers.write_as_local_operator, 6),
                writers.repeat(writers.add_database, 2),
                writers.repeat(writers.write_as_stranger, 12),
            )
            if rng.random() < 0.4:
                network.down_until = now() + 100  # longer than the cleanup waits
            findings, _ = await asyncio.gather(
                world.guard.end(), writers.repeat(writers.write_as_stranger, 4)
            )
            failures += findings.failures
        network.loss = network.down_until = 0
        failures += await world.guard.finish()

        # Only these two leave an object in doubt. Every other failure was about an outage, which has ended.
        doubts = [each for each in failures if "may have created it" in each or "just before" in each]
        found = {}
        for each in (await world.direct("GET", "/api/v1/configmaps"))["items"]:
            metadata = each["metadata"]
            if metadata["namespace"] == "kube-system" or metadata["name"] == "kube-root-ca.crt":
                continue
            name = f"configmaps/{metadata['name']} in {metadata['namespace']} "
            is_named = any(doubt.startswith(name) for doubt in doubts)
            if is_named and "applier-" in str(metadata.get("managedFields")):
                writers.expected.pop(metadata["uid"], None)  # an apply has met the stranger's new object
            elif metadata["uid"] in writers.expected or not is_named:
                found[metadata["uid"]] = each.get("data", {}) | metadata.get("labels", {})
        assert found == writers.expected, failures
        assert not operator.task.done()
        assert not operator.outside
        assert not await world.direct("GET", f"{NAMESPACES}/c")
        for namespace in "ab":
            assert not await world.list_names("databases", namespace)
            assert not await world.list_names("secrets", namespace)
