"""Impersonation: a user makes a request as another user (KEP-5284, and the "User Impersonation"
documentation).

The caller needs permission to impersonate the username, each group, the UID and each extra value. There are
two forms:

- Legacy impersonation checks the verb `impersonate`.
- Constrained impersonation checks a verb such as `impersonate:user-info`. It also checks the request itself,
  with a verb such as `impersonate-on:user-info:list`.
"""

from collections.abc import Callable, Iterator
from typing import Final
from urllib.parse import unquote

from msgspec import Struct
from msgspec.structs import replace
from multidict import CIMultiDict

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError, bad_request
from kube.apimachinery.gofmt import quote
from kube.apimachinery.names import check_dns1123_subdomain, check_http_path
from kube.apiserver.authentication import interface as identities
from kube.apiserver.authorization.interface import (
    Attributes,
    AuthorizationDeniedError,
    Authorizer,
    authorize_or_raise,
    build_forbidden_error,
)
from kube.base.cache import LruCache

_USER: Final = "Impersonate-User"
_GROUP: Final = "Impersonate-Group"
_UID: Final = "Impersonate-Uid"
_EXTRA: Final = "impersonate-extra-"
_AUTHENTICATION_API_GROUP: Final = "authentication.k8s.io"
_ASSOCIATED_NODE_KEYS_EXTRA: Final = "authentication.kubernetes.io/associated-node-keys"


def has_impersonation(headers: CIMultiDict[str]) -> bool:
    return "\nimpersonate-" in "\n".join(("", *headers)).lower()


class ImpersonationResult(Struct, frozen=True):
    user: UserInfo
    constraint: str
    """The verb that authorized the impersonation, for the audit log. Empty for the legacy `impersonate` verb."""


class _ImpersonationMode(Struct, frozen=True):
    """One way to authorize impersonation."""

    name: str
    """A constrained impersonation mode (KEP-5284), or "" for legacy impersonation."""
    fits: Callable[[UserInfo, UserInfo], bool]

    @property
    def verb(self) -> str:
        return f"impersonate:{self.name}" if self.name else "impersonate"


def _is_impersonating_own_node(wanted: UserInfo, caller: UserInfo) -> bool:
    """Returns whether a service account is impersonating the node that its token is bound to."""
    is_account = _parse_service_account_username(caller.username) is not None
    node = _parse_node_username(wanted.username)
    return (
        _has_only_username(wanted)
        and is_account
        and bool(node)
        and caller.extra.get(identities.NODE_NAME) == (node,)
    )


_MODES: Final = (
    _ImpersonationMode("associated-node", _is_impersonating_own_node),
    _ImpersonationMode(
        "arbitrary-node",
        lambda wanted, _: _has_only_username(wanted) and bool(_parse_node_username(wanted.username)),
    ),
    _ImpersonationMode(
        "serviceaccount",
        lambda wanted, _: (
            _has_only_username(wanted) and _parse_service_account_username(wanted.username) is not None
        ),
    ),
    _ImpersonationMode(
        "user-info",
        lambda wanted, _: (
            not _parse_node_username(wanted.username)
            and _parse_service_account_username(wanted.username) is None
        ),
    ),
    _ImpersonationMode("", lambda *_: True),
)
"""The impersonation modes in upstream's order. The mode that allows the request determines the user's groups."""
_UNCONSTRAINED: Final = _ImpersonationMode("", lambda *_: True)
"""The mode used when the ConstrainedImpersonation feature gate is off. It works like legacy impersonation,
except that permission for the UID is checked last.
"""

_CACHE_SIZE: Final = 10_000


class Impersonator:
    """Authorizes impersonation requests by trying each mode in turn. If all deny, raises the first error."""

    def __init__(self, authorizer: Authorizer, features: EnabledFeatureGates = LATEST) -> None:
        self._authorizer = authorizer
        self._is_constrained = "ConstrainedImpersonation" in features
        self._last: LruCache[str, _ImpersonationMode] = LruCache(_CACHE_SIZE)

    async def impersonate(self, headers: CIMultiDict[str], request: Attributes) -> ImpersonationResult | None:
        """Returns the impersonated user, or None if the impersonation headers are missing or empty.
        ``request.user`` is the caller.

        Raises ApiError 403 if the caller may not impersonate that user, or 400 if the headers have no
        username.
        """
        wanted = UserInfo(
            username=headers.get(_USER, ""),
            uid=headers.get(_UID, ""),
            groups=tuple(headers.getall(_GROUP, ())),
            extra=_parse_extra_headers(headers),
        )
        if not wanted.username:
            if _has_only_username(wanted):
                return None
            error = bad_request(
                f"requested {_format_user_as_go(wanted)} without impersonating a user name"
                if self._is_constrained
                else f"requested {_format_groups_and_extras_like_go(wanted)} without impersonating a user"
            )
            raise AuthorizationDeniedError(error.code, error.reason, error.message)
        if not self._is_constrained:
            user = await _authorize_impersonation(wanted, _UNCONSTRAINED, request, self._authorizer)
            return ImpersonationResult(user, "")
        caller, refusal = request.user, None
        last = self._last.get(caller.username)
        # Begin with the mode that last worked for this user.
        modes = _MODES if last is None else (last, *(mode for mode in _MODES if mode is not last))
        for mode in modes:
            if mode.fits(wanted, caller):
                try:
                    user = await _authorize_impersonation(wanted, mode, request, self._authorizer)
                except ApiError as error:
                    refusal = refusal or error
                else:
                    self._last[caller.username] = mode
                    return ImpersonationResult(user, mode.verb if mode.name else "")
        assert refusal is not None  # the legacy mode applies to every user
        raise refusal


async def _authorize_impersonation(
    wanted: UserInfo, mode: _ImpersonationMode, request: Attributes, authorizer: Authorizer
) -> UserInfo:
    """Authorizes the impersonation in one mode, and returns the user with its implied groups. Raises ApiError."""
    caller = request.user
    # Keep only the keys of `extra`. All pods of a service account then get the same decision.
    if mode.name == "associated-node":
        caller = replace(caller, extra={_ASSOCIATED_NODE_KEYS_EXTRA: tuple(sorted(caller.extra))})
    if mode.name:
        verb = f"impersonate-on:{mode.name}:{request.verb}"
        await authorize_or_raise(authorizer, replace(request, user=caller, verb=verb))
    for asked in _required_permissions(wanted, mode, caller):
        await authorize_or_raise(authorizer, asked)
    groups, account = wanted.groups, _parse_service_account_username(wanted.username)
    if account is not None and not groups:
        groups = (identities.ALL_SERVICE_ACCOUNTS, f"{identities.ALL_SERVICE_ACCOUNTS}:{account[0]}")
    elif mode.name.endswith("-node"):
        groups = (identities.NODES,)
    implied = (
        identities.ALL_UNAUTHENTICATED
        if wanted.username == identities.ANONYMOUS
        else identities.ALL_AUTHENTICATED
    )
    if implied not in groups and identities.ALL_UNAUTHENTICATED not in groups:
        groups = (*groups, implied)
    return replace(wanted, groups=groups)


def _required_permissions(
    wanted: UserInfo, mode: _ImpersonationMode, caller: UserInfo
) -> Iterator[Attributes]:
    """Yields the authorization checks needed for each impersonated value. Raises ApiError for values that are
    never allowed.
    """
    group = _AUTHENTICATION_API_GROUP if mode.name else ""
    base = Attributes(user=caller, verb=mode.verb, api_group=group, api_version="v1")
    account, node = (
        _parse_service_account_username(wanted.username),
        _parse_node_username(wanted.username) if mode.name else "",
    )
    if account is not None:
        yield replace(base, resource="serviceaccounts", namespace=account[0], name=account[1])
    elif node:
        name = "*" if mode.name == "associated-node" else node
        yield replace(base, resource="nodes", name=name)
    else:
        yield replace(base, resource="users", name=wanted.username)
    extended = replace(base, api_group=_AUTHENTICATION_API_GROUP)
    uids = (replace(extended, resource="uids", name=wanted.uid),) if wanted.uid else ()
    if mode is not _UNCONSTRAINED:
        yield from uids
    for each in wanted.groups:
        asked = replace(base, resource="groups", name=each)
        if mode.name and each in ("", identities.MASTERS):
            what = f"the {each} group" if each else "the empty string group"
            raise build_forbidden_error(asked, f"impersonating {what} is not allowed")
        yield asked
    for key, values in wanted.extra.items():
        asked = replace(extended, resource="userextras", subresource=key)
        if mode.name and (why := _validate_user_extra_entry(key, values)):
            raise build_forbidden_error(replace(asked, subresource=""), why)
        for value in values:
            yield replace(asked, name=value)
    if mode is _UNCONSTRAINED:
        yield from uids


def _validate_user_extra_entry(key: str, values: tuple[str, ...]) -> str:
    """Returns why an extra key or value is invalid for constrained impersonation, or "" if it is valid."""
    domain, slash, rest = key.partition("/")
    if not key:
        return "impersonating the empty string key in extra is not allowed"
    if not (domain and slash and rest):
        why = f'Invalid value: {quote(key)}: must be a domain-prefixed path (such as "acme.io/foo")'
        return f"impersonating an invalid key in extra is not allowed: extra.key: {why}"
    if complaints := [*check_dns1123_subdomain(domain), *check_http_path(rest)]:
        why = f"Invalid value: {quote(key)}: {complaints[0]}"
        return f"impersonating an invalid key in extra is not allowed: extra.key: {why}"
    return "" if all(values) else "impersonating the empty string value in extra is not allowed"


def _parse_extra_headers(headers: CIMultiDict[str]) -> dict[str, tuple[str, ...]]:
    found: dict[str, tuple[str, ...]] = {}
    for header in dict.fromkeys(key.lower() for key in headers):
        if header.startswith(_EXTRA):
            found[unquote(header[len(_EXTRA) :])] = tuple(headers.getall(header, ()))
    return found


def _has_only_username(user: UserInfo) -> bool:
    return not (user.uid or user.groups or user.extra)


def _parse_node_username(username: str) -> str:
    """Returns the node name if this is a kubelet's username, otherwise ""."""
    name = username.removeprefix(identities.NODE_PREFIX)
    return name if name != username and not list(check_dns1123_subdomain(name)) else ""


def _parse_service_account_username(name: str) -> tuple[str, str] | None:
    if not name.startswith(identities.SERVICE_ACCOUNT_PREFIX):
        return None
    namespace, colon, account = name[len(identities.SERVICE_ACCOUNT_PREFIX) :].partition(":")
    return (namespace, account) if colon and namespace and account and ":" not in account else None


def _format_groups_and_extras_like_go(user: UserInfo) -> str:
    """Formats the groups, extras and UID as Go's ``%v`` prints a list of ObjectReferences."""
    version = f"{_AUTHENTICATION_API_GROUP}/v1"
    found = [("Group", name, "", "") for name in user.groups]
    found += [("UserExtra", name, version, key) for key, names in user.extra.items() for name in names]
    found += [("UID", user.uid, version, "")] if user.uid else []
    return f"[{' '.join(f'{{{kind}  {name}  {api}  {path}}}' for kind, name, api, path in found)}]"


def _format_user_as_go(user: UserInfo) -> str:
    """Formats the user as Go's ``%#v`` does."""

    def format_strings(values: tuple[str, ...]) -> str:
        return f"[]string{{{', '.join(map(quote, values))}}}"

    groups = format_strings(user.groups) if user.groups else "[]string(nil)"
    extra = "map[string][]string(nil)"
    if user.extra:
        entries = (f"{quote(key)}:{format_strings(values)}" for key, values in sorted(user.extra.items()))
        extra = f"map[string][]string{{{', '.join(entries)}}}"
    return f'&user.DefaultInfo{{Name:"", UID:{quote(user.uid)}, Groups:{groups}, Extra:{extra}}}'
