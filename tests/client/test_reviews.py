"""Questions about clients: answers count for a while, and whatever a client sends can be asked about."""

from typing import Any

import pytest
from msgspec.structs import replace
from multidict import CIMultiDict

from kube.actors.component_api import ComponentHttpsServer
from kube.api.types.authentication_v1 import TokenReview, TokenReviewStatus, UserInfo
from kube.api.types.authorization_v1 import NonResourceAttributes, SubjectAccessReviewStatus
from kube.apimachinery.serializer import encode
from kube.apiserver.http.messages import HttpRequest
from kube.base.metrics import Metrics
from kube.client.reviews import AUTHENTICATED_TTL, AUTHORIZED_TTL, UNAUTHORIZED_TTL, DelegatingAuth
from tests.clock import FakeClock

JANE = UserInfo(username="jane")


class Server:
    """Knows one token, and allows one path."""

    def __init__(self) -> None:
        self.asked: list[bytes] = []

    async def create(self, review: Any) -> Any:
        self.asked.append(encode(review))
        if isinstance(review, TokenReview):
            known = review.spec.token == "good"
            return replace(review, status=TokenReviewStatus(authenticated=known, user=JANE))
        allowed = review.spec.non_resource_attributes.path == "/metrics"
        return replace(review, status=SubjectAccessReviewStatus(allowed=allowed))


@pytest.fixture
def server() -> Server:
    return Server()


async def test_review_results_are_cached_for_a_while(server: Any) -> None:
    clock = FakeClock()
    reviews = DelegatingAuth(server, clock)
    allowed, refused = (NonResourceAttributes(path=path, verb="get") for path in ("/metrics", "/x"))
    for seconds, questions in ((0, 4), (UNAUTHORIZED_TTL, 5), (AUTHENTICATED_TTL, 8), (AUTHORIZED_TTL, 12)):
        for _ in range(2):
            assert await reviews.authenticate("good") == JANE
            assert await reviews.authenticate("bad") is None
            assert await reviews.is_authorized(JANE, allowed)
            assert not await reviews.is_authorized(JANE, refused)
        assert (seconds, len(server.asked)) == (seconds, questions)
        clock.advance({0: UNAUTHORIZED_TTL, UNAUTHORIZED_TTL: AUTHENTICATED_TTL}.get(seconds, AUTHORIZED_TTL))


async def test_a_long_token_is_not_kept(server: Any) -> None:
    reviews = DelegatingAuth(server, FakeClock())
    assert await reviews.authenticate("x" * 1_000_000) is None
    assert [len(key) for key in reviews._users] == [32]


@pytest.mark.parametrize(
    ("path", "token", "code"), [("/\udcff", "", 403), ("/metrics", "\udcff", 401)], ids=["path", "token"]
)
async def test_bytes_that_are_no_text_are_refused(server: Any, path: str, token: str, code: int) -> None:
    clock = FakeClock()
    api = ComponentHttpsServer(server, Metrics(), clock, b"", None)
    headers = CIMultiDict({"Authorization": f"Bearer {token}"} if token else {})
    assert (await api._handle_http_request(HttpRequest("GET", path, headers))).status == code
