"""Where the images of a registry are fetched."""

import tomllib

import pytest

from kube.cri.registries import RegistrySettings

HUB = "https://registry-1.docker.io/v2"


@pytest.mark.parametrize(
    ("mirrors", "registry", "roots"),
    [
        ({}, "docker.io", [HUB]),
        ({"docker.io": "m.example"}, "quay.io", ["https://quay.io/v2"]),
        ({"docker.io": "m.example"}, "docker.io", ["https://m.example/v2", HUB]),
        ({"index.docker.io": "https://m.example/"}, "docker.io", ["https://m.example/v2", HUB]),
        ({"docker.io": "m.example/hub"}, "docker.io", ["https://m.example/hub/v2", HUB]),
        ({"docker.io": "m.example/v2/hub"}, "docker.io", ["https://m.example/v2/hub", HUB]),
        (
            {"plain.example:81": ["http://b.example", "localhost:5000"]},
            "plain.example:81",
            ["http://b.example/v2", "http://localhost:5000/v2", "http://plain.example:81/v2"],
        ),
    ],
)
def test_mirrors_come_before_the_registry_also_for_containerd(mirrors, registry, roots):
    settings = RegistrySettings.from_options(["plain.example"], mirrors)
    assert list(settings.base_urls(registry)) == roots
    hosts = tomllib.loads(settings.hosts_toml(registry))
    assert [*hosts["host"], hosts["server"]] == roots


@pytest.mark.parametrize(
    ("plain_http", "mirrors", "message"),
    [
        (["http://r.example"], {}, "a registry is HOST or HOST:PORT"),
        (["r.example:99999"], {}, "a registry is HOST or HOST:PORT"),
        ([], {"https://quay.io": "m.example"}, "a registry is HOST or HOST:PORT"),
        ([], {"dockerhub": "m.example"}, "Docker Hub is docker.io"),
        ([], {"quay.io": ""}, "a mirror is"),
        ([], {"quay.io": "ftp://m.example"}, "a mirror is"),
        ([], {"quay.io": "https://me:word@m.example"}, "must not contain credentials"),
    ],
)
def test_invalid_registry_settings_are_rejected(plain_http, mirrors, message):
    with pytest.raises(ValueError, match=message):
        RegistrySettings.from_options(plain_http, mirrors)
