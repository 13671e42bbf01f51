"""The transitions and retries of a watch that outlives its streams."""

import pytest

from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.watch import WatchEvent
from kube.client.errors import ConnectionFailedError, UnreadableWatchError
from kube.client.interface import RequestOptions
from kube.client.watch_retrier import WatchRetrier, is_transient
from kube.client.watch_state import State, WatchStateMachine


def event(kind, version, **metadata):
    return WatchEvent(kind, ConfigMap(metadata=ObjectMeta(resource_version=version, **metadata)))


def error(code):
    return ApiError(code, "", "refused")


def after_errors(*codes, **options):
    machine = WatchStateMachine(RequestOptions(**options))
    assert [machine.on_stream_ended(error(code)) for code in codes] == [0] * len(codes)
    return machine


ADDED = event("ADDED", "3")
END = event("BOOKMARK", "9", annotations={"k8s.io/initial-events-end": "true"})


@pytest.mark.parametrize(
    ("options", "codes", "state"),
    [
        ({}, (), State.LIST),
        ({"resource_version": "0"}, (), State.LIST),
        ({"resource_version": "7"}, (), State.FOLLOWING),
        ({"resource_version": "7", "send_initial_events": True}, (), State.STREAMING_LIST),
        ({}, (403,), State.STREAMING_LIST),
        ({}, (405,), State.STREAMING_LIST),
        ({}, (403, 422), State.PLAIN_WATCH),
    ],
)
def test_a_rejected_way_to_get_the_initial_state_falls_back_to_the_next(options, codes, state):
    machine = after_errors(*codes, **options)
    sent = machine.build_watch_options()
    assert (machine.state, sent.allow_watch_bookmarks) == (state, True)
    streaming = (True, "NotOlderThan") if state is State.STREAMING_LIST else (None, "")
    assert (sent.send_initial_events, sent.resource_version_match) == streaming


def test_a_streaming_list_that_the_user_asked_for_has_no_fallback():
    with pytest.raises(ApiError, match="Check the arguments"):
        after_errors(422, send_initial_events=True)


@pytest.mark.parametrize(("initial", "limit"), [(None, 0), (False, 1)])
def test_a_watch_from_now_lists_only_to_learn_the_version(initial, limit):
    sent = after_errors(send_initial_events=initial, resource_version="0").build_list_options()
    assert (sent.limit, sent.resource_version) == (limit, "0")


@pytest.mark.parametrize(
    ("options", "delivered"),
    [({}, [ADDED]), ({"allow_watch_bookmarks": True}, [ADDED, END]), ({"send_initial_events": False}, [])],
)
def test_a_streaming_list_is_delivered_once_and_only_when_it_is_complete(options, delivered):
    machine = after_errors(403, **options)
    assert not machine.on_event(ADDED)
    machine.on_stream_ended(None)
    assert not machine.on_event(ADDED)
    assert not machine.on_event(event("BOOKMARK", "5"))
    assert machine.on_event(END) == delivered
    assert machine.build_watch_options().resource_version == "9"


def test_a_plain_watch_cannot_resume_among_the_existing_objects():
    machine = after_errors(403, 422)
    assert machine.on_stream_ended(None) > 0
    assert list(machine.on_event(ADDED)) == [ADDED]
    with pytest.raises(ConnectionFailedError, match="grant this user the verb list"):
        machine.on_stream_ended(None)


def test_a_plain_watch_can_resume_after_its_first_change():
    machine = after_errors(403, 422)
    machine.on_event(event("MODIFIED", "8"))
    assert (machine.on_stream_ended(None), machine.position) == (0, "8")
    assert machine.on_stream_ended(None) > 0


def test_a_server_that_was_never_reached_gets_four_retries():
    machine = after_errors()
    assert all(machine.on_stream_ended(error(503)) for _ in range(4))
    with pytest.raises(ApiError, match="kubeconfig"):
        machine.on_stream_ended(error(503))


@pytest.mark.parametrize(
    ("code", "remedy"), [(401, "valid credentials"), (403, "the verb watch"), (404, "its CRD")]
)
def test_a_refusal_is_retried_ten_times_only_after_an_outage(code, remedy):
    machine = after_errors(resource_version="1")
    machine.on_stream_accepted()
    with pytest.raises(ApiError, match=remedy):
        machine.on_stream_ended(error(code))
    machine.on_event(ADDED)
    assert all(machine.on_stream_ended(error(each)) for each in [503] * 20 + [code] * 10)
    with pytest.raises(ApiError, match=remedy):
        machine.on_stream_ended(error(code))


def test_an_event_that_cannot_be_decoded_is_not_requested_again():
    with pytest.raises(ApiError, match="Correct or delete that object"):
        after_errors().on_stream_ended(UnreadableWatchError("invalid"))


def test_timeouts_throttling_and_server_errors_are_transient():
    assert [code for code in range(400, 505) if is_transient(error(code))] == [408, 429, *range(500, 505)]


def test_the_backoff_grows_to_two_seconds_and_an_event_resets_it():
    retrier = WatchRetrier()
    delays = [retrier.next_delay(saw_event=each) for each in [False] * 7 + [True, False]]
    assert delays == pytest.approx([0.1, 0.2, 0.4, 0.8, 1.6, 2, 2, 0, 0.1])
