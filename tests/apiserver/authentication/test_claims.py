"""The claims of a verified token become a user, unless they have the wrong type or value."""

import pytest
from msgspec import convert

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.claims import ClaimMapper
from kube.apiserver.authentication.configuration import JWTAuthenticator
from kube.apiserver.authentication.interface import InvalidCredentialsError

CONFIG = {
    "claimMappings": {
        "username": {"expression": "claims.sub"},
        "uid": {"claim": "id"},
        "groups": {"claim": "groups"},
        "extra": [{"key": "x.org/team", "valueExpression": "claims.team"}],
    },
    "claimValidationRules": [{"claim": "hd", "requiredValue": "x.org"}],
}
CLAIMS = {"sub": "jane", "id": "7", "team": "", "hd": "x.org", "email_verified": False}
MAPPER = ClaimMapper(convert(CONFIG, JWTAuthenticator))


def test_absent_groups_empty_values_and_an_unused_email_are_ignored():
    assert MAPPER.map_to_user(CLAIMS) == UserInfo(username="jane", uid="7")


@pytest.mark.parametrize(
    ("claims", "message"),
    [
        ({"sub": ""}, "empty username"),
        ({"id": 7}, "must return a string"),
        ({"groups": ["a", 1]}, "a list of strings"),
        ({"hd": "y.org"}, "value does not match"),
    ],
)
def test_an_unusable_claim_is_refused(claims, message):
    with pytest.raises(InvalidCredentialsError, match=message):
        MAPPER.map_to_user(CLAIMS | claims)
