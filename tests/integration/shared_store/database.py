"""A StatefulSet with a volume, and a program that adds a row to it at each start."""

import asyncio


def build_database(name="db", node="", access="ReadWriteOnce"):
    container = {"name": "c", "image": "db", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    pod = {"containers": [container], "nodeSelector": {"kubernetes.io/hostname": node} if node else {}}
    claim = {"accessModes": [access], "resources": {"requests": {"storage": "1Gi"}}}
    spec = {
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec}


class Database:
    def __init__(self):
        self.programs = {"db": self._run}
        self._row_counts = asyncio.Queue()

    async def _run(self, pod):
        path = pod.path("/data") / "rows"
        with path.open("a") as file:
            file.write("x")
        self._row_counts.put_nowait(len(path.read_text()))
        await asyncio.Event().wait()

    def has_no_new_start(self):
        return self._row_counts.empty()

    async def count_rows_at_next_start(self):
        return await asyncio.wait_for(self._row_counts.get(), 60)


async def wait_for_missing_files(cluster, pod):
    """Returns the message of the Event."""
    async with asyncio.timeout(60):
        while True:
            for found in await cluster.client.list("pods", field_selector=f"metadata.name={pod}"):
                selector = f"involvedObject.uid={found.metadata.uid}"
                for event in await cluster.client.list("events", field_selector=selector):
                    if "are missing" in event.message:
                        return event.message
            await asyncio.sleep(0.05)
