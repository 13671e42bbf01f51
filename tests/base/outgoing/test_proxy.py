"""The choice of a proxy."""

import pytest

from kube.base.outgoing import proxy

VIA = "http://proxy:3128"


@pytest.mark.parametrize(
    ("url", "environ", "chosen"),
    [
        ("https://api.example:6443", {"HTTPS_PROXY": VIA}, VIA),
        ("https://api.example:6443", {"https_proxy": "proxy:3128"}, VIA),
        ("https://api.example:6443", {"HTTPS_PROXY": "socks5://proxy"}, "socks5://proxy"),
        ("https://api.example:6443", {"HTTP_PROXY": VIA}, ""),
        ("http://api.example:8080", {"HTTP_PROXY": VIA}, VIA),
        ("http://api.example:8080", {"HTTP_PROXY": VIA, "REQUEST_METHOD": "GET"}, ""),
        ("http://api.example:8080", {"HTTPS_PROXY": VIA}, ""),
        ("https://api.example:6443", {"ALL_PROXY": VIA}, ""),
        ("https://localhost:6443", {"HTTPS_PROXY": VIA}, ""),
        ("https://127.1.2.3:6443", {"HTTPS_PROXY": VIA}, ""),
        ("https://[::1]:6443", {"HTTPS_PROXY": VIA}, ""),
        ("https://api.example", {}, ""),
    ],
)
def test_the_variable_of_the_scheme_names_the_proxy(url, environ, chosen):
    assert proxy.proxy_url_from_environment(url, environ) == chosen


@pytest.mark.parametrize(
    ("host", "exceptions", "proxied"),
    [
        ("api.example", "*", False),
        ("api.example", "example", False),
        ("example", "example", False),
        ("notexample", "example", True),
        ("api.example", ".example", False),
        ("api.example", "*.example", False),
        ("API.Example", " foo , EXAMPLE ", False),
        ("api.example:6443", "example:6443", False),
        ("api.example:6443", "example:443", True),
        ("api.example", "example:443", False),
        ("10.1.2.3", "10.0.0.0/8", False),
        ("11.1.2.3", "10.0.0.0/8", True),
        ("10.1.2.3", "10.1.2.3", False),
        ("10.1.2.3:6443", "10.1.2.3:6443", False),
        ("10.1.2.3:6443", "10.1.2.3:443", True),
        ("10.1.2.3", "3", True),
        ("10.1.2.3", "10.", True),
        ("[fd00::1]", "fd00::/8", False),
        ("[fd00::1]", "fd00::1", False),
        ("[fd00::1]:6443", "[fd00::1]:6443", False),
        ("[fd00::1]:6443", "[fd00::1]:443", True),
        ("api.example", "", True),
        ("api.example", ",:443,10.0.0.0/99", True),
    ],
)
def test_exceptions_are_names_addresses_and_networks(host, exceptions, proxied):
    environ = {"HTTPS_PROXY": VIA, "no_proxy": exceptions}
    assert proxy.proxy_url_from_environment(f"https://{host}", environ) == (VIA if proxied else "")


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ("ftp://proxy", 'invalid HTTPS_PROXY .*unsupported scheme "ftp", must be http, https, or socks5'),
        ("http://proxy:port", "invalid HTTPS_PROXY"),
        ("http://:3128", "it has no host"),
        ("http://me:secret@:3128", "invalid HTTPS_PROXY 'http://:3128'"),
    ],
)
def test_an_unusable_proxy_is_reported(value, message):
    with pytest.raises(proxy.ProxyError, match=message):
        proxy.proxy_url_from_environment("https://api.example", {"HTTPS_PROXY": value})
