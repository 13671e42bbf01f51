"""An operator that needs only the standard library. It copies each Site to a ConfigMap, and serves a webhook."""

import base64
import http.client
import http.server
import json
import os
import signal
import ssl
import sys
import threading
import time
from pathlib import Path

FLAGS = dict(each.split("=") for each in sys.argv[1:])
SITES = "/apis/example.com/v1/namespaces/default/sites"


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        if request["name"] == "deadly":
            os._exit(3)
        patch = json.dumps([{"op": "add", "path": "/spec/checked", "value": "yes"}]).encode()
        review["response"] = {
            "uid": request["uid"],
            "allowed": request["name"] != "bad",
            "patchType": "JSONPatch",
            "patch": base64.b64encode(patch).decode(),
        }
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(review).encode())


def serve_webhook():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{FLAGS['--certs']}/tls.crt", f"{FLAGS['--certs']}/tls.key")
    server = http.server.HTTPServer(("127.0.0.1", int(FLAGS["--webhook-port"])), Webhook)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def call(method, path, body=None):
    config = json.loads(Path(os.environ["KUBECONFIG"]).read_text())
    ca = base64.b64decode(config["clusters"][0]["cluster"]["certificate-authority-data"]).decode()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=ca)
    # As kopf does without a client library.
    server = http.client.HTTPSConnection("kubernetes.default.svc", context=context)
    headers = {
        "Authorization": f"Bearer {config['users'][0]['user']['token']}",
        "Content-Type": "application/json",
    }
    server.request(method, path, body and json.dumps(body), headers)
    return server.getresponse()


def main():
    assert os.environ["KUBERNETES_SERVICE_HOST"] == "127.0.0.1"
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if "--webhook-port" in FLAGS:
        serve_webhook()
    lease = call(
        "POST", "/apis/coordination.k8s.io/v1/namespaces/system/leases", {"metadata": {"name": "leader"}}
    )
    sys.stdout.write(f"lease: {lease.status}, pod: {os.environ['HOSTNAME']}, token: {os.environ['TOKEN']}\n")
    while True:
        response = call("GET", f"{SITES}?watch=true")
        if response.status != 200:
            time.sleep(0.2)
            continue
        for line in response:
            event = json.loads(line)
            if event["type"] == "ERROR":
                break
            site = event["object"]
            name = site["metadata"]["name"]
            if name == "fatal":
                sys.exit("a fatal site")
            if event["type"] != "DELETED":
                copy = {"metadata": {"name": name}, "data": {"greeting": os.environ["GREETING"]}}
                call("POST", "/api/v1/namespaces/default/configmaps", copy).read()
                if "status" not in site:
                    call("PUT", f"{SITES}/{name}", site | {"status": {"done": True}}).read()


if __name__ == "__main__":
    main()
