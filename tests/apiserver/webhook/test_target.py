"""The URL of a webhook is cleaned as client-go cleans it."""

import pytest

from kube.api.types.admissionregistration_v1 import WebhookClientConfig
from kube.apiserver.webhook.target import target_from_config


@pytest.mark.parametrize(
    ("written", "sent"),
    [
        ("", "/"),
        ("//", "/"),
        ("//check", "/check"),
        ("/a//b/./c/../d/", "/a/b/d"),
        ("/../a", "/a"),
        ("/a b/%41%2Fé:@", "/a%20b/A/%C3%A9:@"),
    ],
)
def test_the_path_of_a_webhook_url_is_normalized(written: str, sent: str) -> None:
    assert (
        target_from_config(WebhookClientConfig(url=f"https://hook:8443{written}")).url
        == f"https://hook:8443{sent}"
    )
