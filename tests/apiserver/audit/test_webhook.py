"""Events reach the server of the audit webhook in batches."""

import asyncio
import json

from kube.apiserver.audit.options import WebhookOptions
from kube.apiserver.audit.webhook import MAX_BATCH, WebhookBackend
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.target import Target
from kube.apiserver.webhook.tls import TlsConfig
from kube.base.clock import SystemClock
from tests.apiserver.webhook.servers import answer, serve


async def test_full_batches_are_sent_at_once_and_the_rest_at_shutdown():
    async def accept(_):
        return answer()

    async with serve(accept) as server:
        client = WebhookClient(None)
        target = Target(url=server.url, trust=TlsConfig(ca=server.ca))
        webhook = WebhookBackend(WebhookOptions(target=target), client, SystemClock())
        for number in range(MAX_BATCH + 2):
            webhook.write(b'{"auditID":"%d"}\n' % number)
        await webhook.aclose()
        await client.aclose()
    lists = [json.loads(each.body) for each in server.received]
    assert {(each["kind"], each["apiVersion"]) for each in lists} == {("EventList", "audit.k8s.io/v1")}
    assert [len(each["items"]) for each in lists] == [MAX_BATCH, 2]
    assert lists[1]["items"][-1] == {"auditID": str(MAX_BATCH + 1)}


async def test_large_events_are_sent_at_once_and_dropped_beyond_the_limit(monkeypatch, caplog):
    monkeypatch.setattr("kube.apiserver.audit.webhook.MAX_WAITING_BYTES", 5 << 20)
    arrived = asyncio.Event()

    async def accept(_):
        arrived.set()
        return answer()

    line = b'{"auditID":"%s"}\n' % (b"x" * 1_000_000)
    async with serve(accept) as server:
        client = WebhookClient(None)
        target = Target(url=server.url, trust=TlsConfig(ca=server.ca))
        webhook = WebhookBackend(WebhookOptions(target=target, max_wait=3600), client, SystemClock())
        for count in (7, 5):
            arrived.clear()
            for _ in range(count):
                webhook.write(line)
            await asyncio.wait_for(arrived.wait(), 10)
        await webhook.aclose()
        await client.aclose()
    assert [len(json.loads(each.body)["items"]) for each in server.received] == [5, 5]
    assert caplog.text.count("audit event lost") == 2
