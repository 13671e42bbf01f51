"""``kube dns`` in a process of its own."""

import dns.asyncquery
import dns.message

from tests.e2e.test_components import api_server, interrupted, kube, said
from tests.platforms import needs

__all__ = ["api_server"]


@needs.signals
async def test_kube_dns_serves_the_names_of_any_cluster(api_server, tmp_path):
    options = ("--kubeconfig", str(api_server), "--port", "0", "--upstream", "127.0.0.1")
    process = kube(tmp_path, "dns", *options)
    try:
        port = int(said(process, r"at 127.0.0.1:(\d+) runs against https://127")[1])
        query = dns.message.make_query("kubernetes.default.svc.cluster.local", "A")
        answer = await dns.asyncquery.udp(query, "127.0.0.1", port=port, timeout=60)
        assert answer.answer[0][0].to_text() == "10.96.0.1"
        assert interrupted(process) == (0, "")
    finally:
        process.kill()
        process.communicate()
