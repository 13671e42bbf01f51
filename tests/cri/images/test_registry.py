import pytest

from kube.cri.images.authentication import Challenge, parse_challenge
from kube.cri.registries import RegistrySettings


@pytest.mark.parametrize(
    ("host", "scheme"),
    [
        ("localhost:5000", "http"),
        ("127.0.0.1:5000", "http"),
        ("[::1]:5000", "http"),
        ("plain.example.com", "http"),
        ("plain.example.com:80", "http"),
        ("one.example.com:5000", "http"),
        ("one.example.com", "https"),
        ("10.0.0.1:5000", "https"),
        ("localhost.example.com", "https"),
        ("quay.io", "https"),
    ],
)
def test_only_loopback_and_named_registries_are_reached_without_tls(host, scheme):
    assert RegistrySettings(("plain.example.com", "one.example.com:5000")).scheme(host) == scheme


def test_a_bearer_challenge_is_preferred_in_any_order():
    headers = [
        "Negotiate",
        'Basic realm="a"',
        'Bearer realm="https://auth.example.com/token",scope="repository:a:pull,push"',
    ]
    expected = Challenge(
        "bearer", {"realm": "https://auth.example.com/token", "scope": "repository:a:pull,push"}
    )
    assert parse_challenge(headers) == expected
    assert parse_challenge(["Negotiate"]) is None
