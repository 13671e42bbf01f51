"""Decides which responses make a client repeat its request, at the same address or at another. Does no I/O."""

from typing import Final
from urllib.parse import urljoin, urlsplit

from kube.apimachinery.errors import ApiError

MAX_RETRIES: Final = 10
"""The maximum number of retries per request, as in client-go."""
MAX_REDIRECTS: Final = 10
REDIRECTS: Final = (301, 302, 303, 307, 308)


def parse_retry_after(header: str) -> int | None:
    """Returns the seconds, or None if the header is empty or a date."""
    text = header.strip()
    return int(text) if text.isascii() and text.isdecimal() else None


def find_retry_delay(method: str, status: int, retry_after: str) -> int | None:
    """Returns None if the response is final.

    Unlike client-go, this repeats a write only after 429 and 503, by which a server declines a request. After any
    other error, the write may have taken effect.
    """
    if status in (429, 503) or (status >= 500 and method == "GET"):
        return parse_retry_after(retry_after)
    return None


def resolve_redirect(method: str, status: int, url: str, location: str, *, has_credentials: bool) -> str:
    """Returns the URL at which to repeat the request. Raises ApiError for a redirect that would do harm.

    client-go follows those too: it sends its token to any host, and turns a write into a GET that seems to succeed.
    """
    try:
        target = urljoin(url, location)
        old, new = urlsplit(url), urlsplit(target)
        is_usable = new.scheme in ("http", "https") and new.hostname and new.port != 0 and location
    except ValueError:
        is_usable = False
    if not is_usable:
        raise ApiError(status, "", f"the server redirects to {location!r}, which is not an HTTP URL")
    if method != "GET" and status not in (307, 308):
        why = f"the status {status} would turn the {method} into a GET"
    elif (old.scheme, new.scheme) == ("https", "http"):
        why = "it has no TLS"
    elif new.username is not None and new.netloc != old.netloc:
        why = "it has credentials of its own"
    elif has_credentials and new.hostname != old.hostname:
        why = "it would pass the credentials to another host"
    else:
        return target
    origin = f"{new.scheme}://{new.netloc.rpartition('@')[2]}"
    raise ApiError(
        status,
        "",
        f"a redirect to {origin} is not followed, because {why}. If that is the API server, name it in the kubeconfig",
    )
