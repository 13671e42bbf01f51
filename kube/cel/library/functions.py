"""The table of all functions that Kubernetes adds to standard CEL."""

from typing import Final

from kube.cel.functions import Overload
from kube.cel.library import authorizer, formats, ip, lists, quantity, regex, semver, strings, urls

FUNCTIONS: Final[tuple[Overload, ...]] = (
    *strings.FUNCTIONS,
    *lists.FUNCTIONS,
    *regex.FUNCTIONS,
    *urls.FUNCTIONS,
    *quantity.FUNCTIONS,
    *ip.FUNCTIONS,
    *formats.FUNCTIONS,
    *semver.FUNCTIONS,
    *authorizer.FUNCTIONS,
)
