"""Registry settings: which mirrors to use and which registries have no TLS. Does no I/O.

Follows containerd's hosts configuration (core/remotes/docker/config).
"""

import ipaddress
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final
from urllib.parse import urlsplit

import msgspec

DOCKER_HUB: Final = "docker.io"
_HUB_NAMES: Final = (DOCKER_HUB, "index.docker.io", "registry-1.docker.io")
_HOST: Final = r"(?:[A-Za-z0-9][A-Za-z0-9.-]*|\[[0-9A-Fa-f:]+\])(?::(?P<port>[0-9]{1,5}))?"
_MIRROR: Final = rf"(?:https?://)?{_HOST}(?:/[A-Za-z0-9._/-]*)?"
_MAX_PORT: Final = 65535


class RegistrySettings(msgspec.Struct, frozen=True):
    """``plain_http`` lists the registries without TLS, as ``HOST`` or ``HOST:PORT``. Loopback registries need
    no entry. ``mirrors`` holds (registry, mirror URL) pairs in the order in which they are tried.

    Raises ValueError for an invalid entry.
    """

    plain_http: tuple[str, ...] = ()
    mirrors: tuple[tuple[str, str], ...] = ()

    def __post_init__(self) -> None:
        for host in (*self.plain_http, *(registry for registry, _ in self.mirrors)):
            if not _is_valid_address(_HOST, host):
                raise ValueError(f"a registry is HOST or HOST:PORT, as in an image's name, not {host!r}")
        for registry, mirror in self.mirrors:
            if "." not in registry and ":" not in registry and registry != "localhost":
                raise ValueError(f"no image's name has the registry {registry!r}: Docker Hub is {DOCKER_HUB}")
            if "@" in mirror:
                raise ValueError("a mirror's URL must not contain credentials: the image's are sent to it")
            if not _is_valid_address(_MIRROR, mirror):
                raise ValueError(f"a mirror is [https://]HOST[:PORT][/PATH], not {mirror!r}")

    @classmethod
    def from_options(
        cls, plain_http: Iterable[str], mirrors: Mapping[str, str | Sequence[str]]
    ) -> RegistrySettings:
        """Builds the settings from the corresponding arguments of ``Cluster``. Raises ValueError."""
        listed = {name: (urls,) if isinstance(urls, str) else urls for name, urls in mirrors.items()}
        return cls(tuple(plain_http), tuple((name, url) for name, urls in listed.items() for url in urls))

    def scheme(self, host: str) -> str:
        """Returns "http" or "https" for a registry host, which may include a port."""
        name = host.rpartition(":")[0] if host.rpartition(":")[2].isdigit() else host
        if host in self.plain_http or name in self.plain_http or is_loopback_registry(name.strip("[]")):
            return "http"
        return "https"

    def base_urls(self, registry: str) -> tuple[str, ...]:
        """Returns the base URLs to try for a registry: its mirrors first, then the registry itself."""
        names = _HUB_NAMES if registry == DOCKER_HUB else (registry,)
        mirrors = (mirror for name, mirror in self.mirrors if name in names)
        return tuple(map(self._to_base_url, (*mirrors, names[-1])))

    def _to_base_url(self, url: str) -> str:
        url = url.rstrip("/")
        if "://" not in url:
            url = f"{self.scheme(url.partition('/')[0])}://{url}"
        return url if "v2" in urlsplit(url).path.split("/") else f"{url}/v2"

    def hosts_toml(self, registry: str) -> str:
        """Returns the content of a containerd ``hosts.toml`` that lists the same URLs as ``base_urls``."""

        def format_host_options(root: str) -> str:
            is_local = is_loopback_registry(urlsplit(root).hostname or "")
            return "override_path = true\n" + ("skip_verify = true\n" if is_local else "")

        *mirrors, own = self.base_urls(registry)
        tables = (
            f"\n[host.{json.dumps(each)}]\n{format_host_options(each)}" for each in dict.fromkeys(mirrors)
        )
        return f"server = {json.dumps(own)}\n{format_host_options(own)}{''.join(tables) or '[host]'}"


def is_loopback_registry(name: str) -> bool:
    try:
        return name == "localhost" or ipaddress.ip_address(name).is_loopback
    except ValueError:
        return False


def _is_valid_address(pattern: str, text: str) -> bool:
    found = re.fullmatch(pattern, text)
    return found is not None and int(found["port"] or 0) <= _MAX_PORT
