import pytest

from kube.cri.programs.processes.advice import describe_signal_to_host
from kube.cri.programs.proxies import exempt_services_from_proxy


@pytest.mark.parametrize(
    "script",
    [
        "kill 1",
        "kill -TERM 1; exit",
        "kill -s INT 1 2>/dev/null",
        "a && kill -9 -1",
        "echo a; kill 1",
        'echo "kill 1" | sh',
    ],
)
def test_a_signal_to_the_first_process_or_to_all_is_recognized(script):
    assert "--runtime process" in describe_signal_to_host(["sh", "-c", script])


@pytest.mark.parametrize(
    "script",
    [
        "kill 12",
        "kill -1 $pid",
        "kill -0 1",
        "kill %1",
        "pkill -P 1",
        "kill $1",
        'echo "kill 1"',
        "echo kill 1; a",
    ],
)
def test_other_signals_get_no_warning(script):
    assert not describe_signal_to_host(["sh", "-c", script])


@pytest.mark.parametrize(
    ("variables", "changed"),
    [
        ({"http_proxy": "p", "no_proxy": "localhost"}, {"no_proxy": "localhost,127.64.0.1,127.99.0.2"}),
        ({"HTTPS_PROXY": "p", "NO_PROXY": "127.0.0.1"}, {"NO_PROXY": "127.0.0.1,127.64.0.1,127.99.0.2"}),
        ({"http_proxy": "p", "no_proxy": "example.com"}, {}),
        ({"http_proxy": "", "no_proxy": "localhost"}, {}),
    ],
)
def test_services_are_exempt_from_a_proxy_if_localhost_is(variables, changed):
    services = {
        "A_SERVICE_HOST": "127.64.0.1",
        "A_PORT": "tcp://127.64.0.1:80",
        "B_SERVICE_HOST": "127.99.0.2",
    }
    assert exempt_services_from_proxy(services | variables) == changed
