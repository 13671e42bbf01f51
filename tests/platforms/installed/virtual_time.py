"""A sample of what the marker kube_simulation replaces, for an installed package on another platform."""

import asyncio
import json
import socket
import threading
from contextlib import closing
from http.client import HTTPConnection

import pytest

from kube import Cluster, ImageRule
from kube.simulation import LoopClock

APP = """
import datetime, os, socket, threading, time, fastapi

app, lock, color = fastapi.FastAPI(), threading.Lock(), os.environ["COLOR"]

@app.get("/")
def describe():
    start = datetime.datetime.now()
    with lock:
        time.sleep(60)
    return [socket.gethostname(), color, round((datetime.datetime.now() - start).total_seconds())]
"""
PODS = """
{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [
  {name: web, image: web, env: [{name: COLOR, value: red}], readinessProbe: {tcpSocket: {port: 8000}}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db}, spec: {containers: [{name: db, image: db}]}}
"""


@pytest.fixture
def real_server():
    def greet():
        with server.accept()[0] as peer:
            peer.sendall(b"hello")

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=greet, daemon=True).start()
        yield "{}:{}".format(*server.getsockname())


def get(ip):
    with closing(HTTPConnection(ip, 8000)) as connection:
        connection.request("GET", "/")
        return json.load(connection.getresponse())


@pytest.mark.kube_simulation(seeds=2)
async def test_a_threaded_application_and_a_real_server_run_on_virtual_time(tmp_path, real_server, kube_seed):
    (tmp_path / "sample.py").write_text(APP)
    rules = [
        ImageRule(image="web", app="sample:app", directory=str(tmp_path)),
        ImageRule(image="db", address=real_server),
    ]
    async with Cluster(
        seed=kube_seed, clock=LoopClock(1_800_000_000), programs=rules, manifests=PODS
    ) as cluster:
        web, db = [(await cluster.client.wait_for("pod", name)).status.pod_ip for name in ("web", "db")]
        replies = await asyncio.gather(asyncio.to_thread(get, web), asyncio.to_thread(get, web))
        assert sorted(replies) == [["web", "red", 60], ["web", "red", 120]]
        reader, writer = await asyncio.open_connection(db, 5432)
        assert await reader.read() == b"hello"
        writer.close()
