"""The load generator behind a proxy that closes each connection, with a token that expires."""

from array import array
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from kube.bench import BenchmarkError
from kube.bench.http.connection import Endpoint
from kube.bench.http.load import Generator
from kube.bench.http.streams import Call, Pool


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        """The path is the token that it accepts."""
        self.send_response(200 if self.headers["Authorization"] == f"Bearer {self.path[1:]}" else 401)
        self.send_header("Content-Length", "0")
        self.send_header("Connection", "close")
        self.end_headers()


@pytest.fixture
def endpoint():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        url = f"http://127.0.0.1:{server.server_port}"
        tokens = iter(("first", "second", "third", "fourth"))

        def authenticate():
            return Endpoint(url, None, (("Authorization", f"Bearer {next(tokens)}"),), reload=authenticate)

        yield authenticate()
        server.shutdown()
        thread.join()


def test_closed_connections_are_replaced_and_credentials_are_renewed_once_for_a_request(endpoint):
    endpoint.call("GET", "/second")
    with Generator() as generator:
        pool = Pool(generator, endpoint, 1)

        def get(path):
            pool.send(Call(endpoint.request("GET", path), 0, array("d")))
            while pool.calls:
                generator.wait()

        get("/second")
        get("/third")
        with pytest.raises(BenchmarkError, match="401"):
            get("/other")
    assert endpoint.renewals == 3
