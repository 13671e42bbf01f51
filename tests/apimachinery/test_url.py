"""URLs and IP addresses as Go parses them, with Go's messages."""

import pytest

from kube.apimachinery import netip, url


def test_a_url_is_split_into_its_parts() -> None:
    parsed = url.parse_url("HTTPS://user:p%40ss@example.com:80/a%2Fb/c?x=1&y=a+b&x=%32&z;=3#part")
    assert (parsed.scheme, parsed.host, parsed.hostname, parsed.port) == (
        "https",
        "example.com:80",
        "example.com",
        "80",
    )
    assert parsed.escaped_path == "/a%2Fb/c"
    assert parsed.parameters() == {"x": ["1", "2"], "y": ["a b"]}
    assert str(parsed) == "https://user:p%40ss@example.com:80/a%2Fb/c?x=1&y=a+b&x=%32&z;=3#part"
    assert url.parse_url("http://[fe80::1%25en0]:8080/").hostname == "fe80::1%en0"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", 'parse "": empty url'),
        ("a/b", 'parse "a/b": invalid URI for request'),
        (":x", 'parse ":x": missing protocol scheme'),
        ("/\x01", 'parse "/\\x01": net/url: invalid control character in URL'),
        ("/%zz", 'parse "/%zz": invalid URL escape "%zz"'),
        ("/%\u00e4", 'parse "/%\u00e4": invalid URL escape "%\u00e4"'),
        ("https://a:b:c/", 'parse "https://a:b:c/": invalid port ":b:c" after host'),
        ("http://x y/", 'parse "http://x y/": invalid character " " in host name'),
        ("http://[::1/", "parse \"http://[::1/\": missing ']' in host"),
        ("http://[1.2.3.4]/", 'parse "http://[1.2.3.4]/": invalid IP-literal'),
        ("http://a b@c/", 'parse "http://a b@c/": net/url: invalid userinfo'),
    ],
)
def test_an_invalid_url_gets_gos_message(text: str, message: str) -> None:
    with pytest.raises(url.UrlError) as error:
        url.parse_request_uri(text)
    assert str(error.value) == message


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "unable to parse IP"),
        ("%eth0", "missing IPv6 address"),
        ("1.2.3", "IPv4 address too short"),
        ("1.2.3.4.5", "IPv4 address too long"),
        ("1.2.3.256", "IPv4 field has value >255"),
        ("1.02.3.4", "IPv4 field has octet with leading zero"),
        ("1..3.4", 'IPv4 field must have at least one digit (at ".3.4")'),
        ("1.2.3.a", 'unexpected character (at "a")'),
        ("::1::", 'multiple :: in address (at ":")'),
        ("1:2", "address string too short"),
        ("12345::", 'each group must have 4 or less digits (at "12345::")'),
        ("1:2:3:4:5:6:7:8:9", 'trailing garbage after address (at "9")'),
        ("1:1.2.3.4", 'embedded IPv4 address must replace the final 2 fields of the address (at "1.2.3.4")'),
        ("fe80::1%", "zone must be a non-empty string"),
    ],
)
def test_an_invalid_address_gets_gos_message(text: str, message: str) -> None:
    with pytest.raises(netip.AddressError) as error:
        netip.parse_address(text)
    assert str(error.value) == f'ParseAddr("{text}"): {message}'


def test_ip_prefixes_are_parsed() -> None:
    network = netip.parse_prefix("10.1.2.3/16")
    assert (str(network), str(network.masked())) == ("10.1.2.3/16", "10.1.0.0/16")
    assert network.contains(netip.parse_address("10.1.255.255"))
    assert not network.contains(netip.parse_address("10.2.0.0"))
    assert not network.contains(netip.parse_address("::"))
    assert network.contains_prefix(netip.parse_prefix("10.1.2.0/24"))
    assert not network.contains_prefix(netip.parse_prefix("10.0.0.0/8"))
    for text, message in {
        "10.0.0.0": "no '/'",
        "::/129": "prefix length out of range",
        "::/01": 'bad bits after slash: "01"',
    }.items():
        with pytest.raises(netip.AddressError) as error:
            netip.parse_prefix(text)
        assert str(error.value) == f'netip.ParsePrefix("{text}"): {message}'
