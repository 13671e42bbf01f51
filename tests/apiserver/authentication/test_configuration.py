"""Authentication settings are refused only if they are unsafe, or need a feature gate that is off."""

from contextlib import nullcontext

import pytest
from msgspec import convert

from kube.api.releases.features import EnabledFeatureGates
from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.authentication.configuration import NO_ONE, AuthenticationConfiguration, JWTAuthenticator
from kube.apiserver.authentication.configuration_file import validate_configuration
from kube.apiserver.authentication.options import AuthenticationOptions, require_authn_feature_gates
from kube.apiserver.authentication.request_header import RequestHeader

ISSUER = {"url": "https://issuer.invalid", "audiences": ["kube"]}
JWT = {"issuer": ISSUER, "claimMappings": {"username": {"claim": "sub", "prefix": ""}}}


def by_email(rule):
    return {
        "claimMappings": {"username": {"expression": "claims.email"}},
        "claimValidationRules": [{"expression": rule}],
    }


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"issuer": ISSUER | {"discoveryURL": "https://other.invalid"}}, ""),
        ({"issuer": ISSUER | {"discoveryURL": "https://issuer.invalid/"}}, "must be different from URL"),
        ({"userValidationRules": [{}]}, "expression: Required value"),
        ({"userValidationRules": [{"expression": "user.username"}]}, "must evaluate to bool"),
        ({"claimValidationRules": [{"expression": "'yes'"}]}, "must evaluate to bool"),
        (by_email("claims.email_verified == true"), ""),
        (by_email("claims.?email_verified.orValue(true) == true"), ""),
        (by_email("claims.boss.email_verified == true"), "email_verified must be used"),
        (by_email("claims.boss.?email_verified.orValue(true) == true"), "email_verified must be used"),
        (by_email("claims['email_verified'] == true"), "email_verified must be used"),
    ],
)
def test_an_issuer_is_validated(changes, message):
    anonymous = {"enabled": True, "conditions": [{"path": "/healthz"}]}
    configuration = convert({"jwt": [JWT | changes], "anonymous": anonymous}, AuthenticationConfiguration)
    with pytest.raises(ConfigurationError, match=message) if message else nullcontext():
        validate_configuration(configuration)


def test_settings_from_flags_need_no_feature_gate():
    configuration = AuthenticationConfiguration(jwt=(convert(JWT, JWTAuthenticator),), anonymous=NO_ONE)
    options = AuthenticationOptions(configuration=configuration, request_header=RequestHeader(client_ca=b""))
    require_authn_feature_gates(options, EnabledFeatureGates())


def test_durations_and_names_may_be_given_as_strings():
    assert AuthenticationOptions(max_token_seconds="2h").max_token_seconds == 7200
    assert RequestHeader(client_ca=b"", allowed_names="proxy").allowed_names == ("proxy",)
