"""Keeps requests to Services from the user's HTTP proxy. Does no I/O.

Users exempt 127.0.0.1 from their proxy, but on Linux each Service has another loopback address.
"""

import re
from collections.abc import Mapping
from typing import Final

from kube.cri.programs.ports import LOOPBACK

SERVICE_IP_PATTERN: Final = re.compile(r"\b127\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.\d{1,3}\.\d{1,3}\b")
"""Matches the addresses in 127.64.0.0/10."""


def list_proxy_exemptions(variables: Mapping[str, str]) -> list[str]:
    """Returns the names of the variables that exempt this machine from a proxy, if there is a proxy."""
    if not any(
        value and name.lower() in ("http_proxy", "https_proxy", "all_proxy")
        for name, value in variables.items()
    ):
        return []
    return [
        name
        for name, value in variables.items()
        if name.lower() == "no_proxy" and (LOOPBACK in value or "localhost" in value)
    ]


def exempt_services_from_proxy(variables: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables to change. They list single addresses, because many clients ignore a CIDR there."""
    names = list_proxy_exemptions(variables)
    addresses = sorted(set(SERVICE_IP_PATTERN.findall(" ".join(variables.values())))) if names else ()
    return {name: ",".join((variables[name], *addresses)) for name in names}
