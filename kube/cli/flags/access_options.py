"""kube-apiserver's authentication, authorization and audit flags, with their upstream names."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource

from kube.cli.flags.leader_election import DURATION
lazy from kube.cli.flags.access import auth_settings_from_flags

_FILE: Final = click.Path(path_type=Path, dir_okay=False, exists=True)

_FLAGS: Final[Mapping[str, dict[str, Any]]] = frozendict({
    "anonymous-auth": {"type": bool, "help": "Whether requests without credentials are accepted. With the AlwaysAllow authorizer they never are.  [default: true]"},
    "client-ca-file": {"type": _FILE, "help": "More certificate authorities whose client certificates are accepted, PEM."},
    "token-auth-file": {"type": _FILE, "help": 'A CSV file of bearer tokens: token,user,uid,"group1,group2".'},
    "service-account-issuer": {"help": "The issuer in the tokens of service accounts, a URL."},
    "service-account-signing-key-file": {"type": _FILE, "help": "The RSA or ECDSA key that signs service account tokens, PEM.  [default: the cluster's own]"},
    "service-account-key-file": {"type": _FILE, "multiple": True, "help": "More keys that verify service account tokens, PEM. Can be repeated."},
    "service-account-max-token-expiration": {"default": "0s", "type": DURATION, "help": "The longest time for which a token is valid.  [default: any]"},
    "api-audiences": {"help": "The accepted audiences of service account tokens, separated by commas."},
    "authentication-config": {"type": _FILE, "help": "An AuthenticationConfiguration: issuers of JWTs, and their claims. The file is read again every second, and a change takes effect once the keys of all its issuers have been fetched."},
    "oidc-issuer-url": {"help": "The URL of an OpenID Connect provider whose tokens are accepted."},
    "oidc-client-id": {"help": "The audience that the provider's tokens must have."},
    "oidc-ca-file": {"type": _FILE, "help": "The certificate authority of the provider, PEM."},
    "oidc-username-claim": {"default": "sub", "show_default": True, "help": "The claim with the user's name."},
    "oidc-username-prefix": {"help": "A prefix for user names, or - for none.  [default: ISSUER_URL#, or none if the username claim is email]"},
    "oidc-groups-claim": {"help": "The claim with the user's groups."},
    "oidc-groups-prefix": {"default": "", "help": "A prefix of groups."},
    "oidc-required-claim": {"multiple": True, "help": "CLAIM=VALUE that tokens must have. Can be repeated."},
    "oidc-signing-algs": {"default": "RS256", "show_default": True, "help": "The accepted algorithms, separated by commas."},
    "authentication-token-webhook-config-file": {"type": _FILE, "help": "A kubeconfig for a webhook that authenticates bearer tokens."},
    "authentication-token-webhook-version": {"default": "v1beta1", "show_default": True, "type": click.Choice(["v1", "v1beta1"]), "help": "The TokenReview version that the webhook gets."},
    "authentication-token-webhook-cache-ttl": {"default": "2m", "show_default": True, "type": DURATION, "help": "How long the webhook's responses are cached."},
    "authorization-config": {"type": _FILE, "help": "An AuthorizationConfiguration: the authorizers in their order, with any number of webhooks. It replaces the other authorization flags. The file is read again every second."},
    "authorization-mode": {"default": "Node,RBAC", "show_default": True, "help": "The authorizers in their order: Node, RBAC, Webhook, AlwaysAllow, AlwaysDeny."},
    "authorization-webhook-config-file": {"type": _FILE, "help": "A kubeconfig for the server that the Webhook authorizer calls."},
    "authorization-webhook-version": {"default": "v1beta1", "show_default": True, "type": click.Choice(["v1", "v1beta1"]), "help": "The SubjectAccessReview version that the webhook gets."},
    "authorization-webhook-cache-authorized-ttl": {"default": "5m", "show_default": True, "type": DURATION, "help": "How long allow decisions are cached."},
    "authorization-webhook-cache-unauthorized-ttl": {"default": "30s", "show_default": True, "type": DURATION, "help": "How long deny decisions are cached."},
    "cors-allowed-origins": {"default": "", "help": "The origins of web pages that may call the API: regular expressions such as '//localhost(:|$)', separated by commas.  [default: none]"},
    "disable-http2-serving": {"default": False, "type": bool, "is_flag": False, "flag_value": "true", "help": "Speak only HTTP/1.1."},
    "audit-policy-file": {"type": _FILE, "help": "An audit policy, which chooses the requests for the audit log."},
    "audit-log-path": {"help": "The file of the audit log, - for standard output."},
    "audit-log-maxsize": {"default": 100, "show_default": True, "type": click.IntRange(min=0), "help": "The size in MB at which the audit log is rotated."},
    "audit-log-maxbackup": {"default": 0, "type": click.IntRange(min=0), "help": "The number of old files to keep.  [default: all]"},
    "audit-log-maxage": {"default": 0, "type": click.IntRange(min=0), "help": "The days after which old files are deleted.  [default: never]"},
    "audit-webhook-config-file": {"type": _FILE, "help": "A kubeconfig whose server gets the events of the audit log."},
    "audit-webhook-batch-max-wait": {"default": "30s", "show_default": True, "type": DURATION, "help": "The maximum time to wait before a batch of events is sent."},
})  # fmt: skip


def add_access_options[C: Callable[..., Any]](function: C) -> C:
    """Adds the flags to a command. Pass their values to ``access_settings_from_flags`` as one mapping."""
    for name, settings in reversed(tuple(_FLAGS.items())):
        function = click.option(f"--{name}", **settings)(function)
    return function


def is_access_option(name: str) -> bool:
    """Returns whether a click parameter is one of the authentication, authorization and audit flags."""
    return name.replace("_", "-") in _FLAGS


def access_settings_from_flags(given: Mapping[str, Any]) -> dict[str, Any]:
    """Converts the authentication, authorization and audit flags to ``Cluster`` arguments. Returns {} if none
    was set. Raises UsageError or CommandError.
    """
    source = click.get_current_context().get_parameter_source
    changed = {name.replace("_", "-") for name in given if source(name) is not ParameterSource.DEFAULT}
    if not changed:
        return {}
    return auth_settings_from_flags(
        {name.replace("_", "-"): value for name, value in given.items()}, frozenset(changed)
    )
