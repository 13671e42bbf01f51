"""The flags for users and their rights become the arguments of a cluster."""

import click
import pytest
from click.testing import CliRunner

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.jwt import SigningKey
from kube.apiserver.pki import generate_token_signing_key
from kube.base.chance import SeededRandom
from kube.cli.flags.access_options import access_settings_from_flags, add_access_options


def run(*arguments):
    """The arguments of Cluster, or the error's text."""
    found = []

    @click.command()
    @add_access_options
    def command(**flags):
        found.append(access_settings_from_flags(flags))

    result = CliRunner().invoke(command, [str(argument) for argument in arguments])
    return found[0] if found else result.output


OIDC = ("--oidc-issuer-url", "https://x.org", "--oidc-client-id", "kube")


def test_nothing_is_set_without_flags():
    assert run() == {}


def test_a_token_file_flag_configures_authentication(tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text('secret,jane,7,"dev,ops"\nother,joe,8\n')
    assert run("--token-auth-file", file)["tokens"] == {
        "secret": UserInfo(username="jane", uid="7", groups=("dev", "ops")),
        "other": UserInfo(username="joe", uid="8"),
    }
    file.write_text("secret,jane\n")
    assert "must have at least 3 columns" in run("--token-auth-file", file)


def test_a_flag_sets_the_token_signing_key(tmp_path):
    file = tmp_path / "sa.key"
    file.write_bytes(generate_token_signing_key(SeededRandom(1)))
    key = run("--service-account-signing-key-file", file)["authentication"].signing_key
    assert key.public.key_id == SigningKey(file.read_bytes()).public.key_id
    file.write_text("no key")
    assert f"--service-account-signing-key-file {file}" in run("--service-account-signing-key-file", file)


def test_flags_set_further_keys_and_the_maximum_token_lifetime(tmp_path):
    files = [tmp_path / name for name in ("a", "b")]
    for number, file in enumerate(files):
        file.write_bytes(generate_token_signing_key(SeededRandom(number)))
    arguments = [each for file in files for each in ("--service-account-key-file", file)]
    options = run(*arguments, "--service-account-max-token-expiration", "2h")["authentication"]
    assert [key.key_id for key in options.other_keys] == [
        SigningKey(file.read_bytes()).public.key_id for file in files
    ]
    assert options.max_token_seconds == 7200
    files[0].write_text("no key")
    assert "does not contain any valid RSA or ECDSA public keys" in run(*arguments)
    assert "between 1 hour" in run("--service-account-max-token-expiration", "5m")


@pytest.mark.parametrize(
    ("more", "prefix"),
    [((), "https://x.org#"), (("--oidc-username-prefix", "-"), ""), (("--oidc-username-claim", "email"), "")],
)
def test_flags_configure_an_oidc_provider(more, prefix):
    options = run(*OIDC, "--oidc-required-claim", "hd=x", *more)["authentication"]
    (provider,) = options.configuration.jwt
    assert provider.claim_mappings.username.prefix == prefix
    assert provider.claim_validation_rules[0].required_value == "x"
    assert options.oidc_signing_algorithms == ("RS256",)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (OIDC[:2], "must be specified together"),
        (("--authorization-mode", "ABAC"), '"ABAC" is not a valid mode'),
        (("--authorization-mode", "Webhook"), "must be specified together"),
        ((*OIDC, "--oidc-signing-algs", "none"), 'unsupported signing alg: "none"'),
    ],
)
def test_invalid_access_flags_are_rejected(arguments, message):
    assert message in run(*arguments)


def test_authorizers_from_a_file(tmp_path):
    file, hook = tmp_path / "authorization.yaml", tmp_path / "hook.yaml"
    hook.write_text("""
kind: Config
clusters: [{name: a, cluster: {server: "https://127.0.0.1:1"}}]
users: [{name: a}]
contexts: [{name: a, context: {cluster: a, user: a}}]
current-context: a
""")
    file.write_text(f"""
apiVersion: apiserver.config.k8s.io/v1
kind: AuthorizationConfiguration
authorizers:
- type: Webhook
  name: hook
  webhook:
    timeout: 3s
    subjectAccessReviewVersion: v1
    cacheUnauthorizedRequests: false
    failurePolicy: Deny
    connectionInfo: {{type: KubeConfigFile, kubeConfigFile: {hook}}}
- {{type: RBAC, name: rbac}}
""")
    options = run("--authorization-config", str(file))["authorization"]
    assert options.modes == ("Webhook", "RBAC")
    (webhook,) = options.webhooks
    assert (webhook.seconds, webhook.authorized_seconds, webhook.unauthorized_seconds) == (3.0, 300.0, 0.0)
    assert webhook.denies_on_error
    both = run("--authorization-config", str(file), "--authorization-mode", "RBAC")
    assert "can not be specified when --authorization-mode" in both
