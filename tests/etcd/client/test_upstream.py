"""The position from which a watch of etcd resumes."""

from types import SimpleNamespace

from kube.etcd.client.upstream import WatchCursor, _take_new_events


def test_a_watch_resumes_after_the_last_event_of_a_response_and_repeats_none():
    def receive(*revisions):
        events = [SimpleNamespace(kv=SimpleNamespace(mod_revision=each)) for each in revisions]
        response = SimpleNamespace(canceled=False, fragment=False, events=events)
        return [each.kv.mod_revision for each in _take_new_events([response], [], cursor)]

    cursor = WatchCursor(5)
    assert (receive(5, 6, 7), cursor.next_revision) == ([5, 6, 7], 8)
    assert receive(6, 7, 8, 9) == [8, 9]
