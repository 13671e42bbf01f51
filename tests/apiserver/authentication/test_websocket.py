"""Browsers send the token of a WebSocket as one of its protocols."""

import pytest
from multidict import CIMultiDict

from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.websocket import PREFIX, pop_subprotocol_token

HEADER = "Sec-WebSocket-Protocol"


def offer(*values):
    return CIMultiDict([(HEADER, value) for value in values])


@pytest.mark.parametrize(
    "values", [(f"v4.channel.k8s.io, {PREFIX}YSt_",), (f"{PREFIX}YSt_", "v4.channel.k8s.io")]
)
def test_the_token_is_extracted_from_the_subprotocols(values):
    headers = offer(*values)
    assert pop_subprotocol_token(headers) == "Bearer a+\x7f"
    assert headers.getall(HEADER) == ["v4.channel.k8s.io"]


def test_other_protocols_stay():
    headers = offer("v5.channel.k8s.io,v4.channel.k8s.io")
    assert pop_subprotocol_token(headers) == ""
    assert headers == offer("v5.channel.k8s.io,v4.channel.k8s.io")


@pytest.mark.parametrize(
    "value",
    [f"{PREFIX}YQ", f"a,{PREFIX}YQ,{PREFIX}YQ", f"a,{PREFIX}Y", f"a,{PREFIX}_w", f"a,{PREFIX}YW!!!!Jj"],
)
def test_tokens_that_cannot_be_read_are_refused(value):
    with pytest.raises(ApiError) as caught:
        pop_subprotocol_token(offer(value))
    assert caught.value.code == 401
