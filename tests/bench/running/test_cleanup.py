"""What a run deletes, when it gives up, and what it says about the objects that remain."""

from contextlib import suppress

import pytest

from kube.bench import BenchmarkError
from kube.bench.http.target import RUN_LABEL
from kube.bench.running.cleanup import REMOVAL_SECONDS, RunCleanup
from kube.bench.running.leftovers import describe_leftovers
from tests.bench.manifests import obj, pod

OURS = {"labels": {RUN_LABEL: "guest"}}
SECRET = obj("Secret", metadata=OURS)
STUCK = obj("Secret", metadata=OURS | {"finalizers": ["a/b"]})


def clean_secrets(fake, progress=str):
    with RunCleanup(fake.target(is_guest=True), progress) as cleanup:
        cleanup.collections.add("/api/v1/namespaces/default/secrets")


def list_names(fake):
    return [name for _, _, name in fake.objects]


def test_a_guest_spares_the_namespace_and_other_peoples_objects(fake):
    fake.put(
        obj("Namespace", "default"),
        obj("Secret", "live"),
        obj("Secret", "other", {"labels": {RUN_LABEL: "b"}}),
    )
    fake.put(SECRET)
    clean_secrets(fake)
    assert list_names(fake) == ["default", "live", "other"]


@pytest.mark.parametrize("is_taken", [False, True])
def test_a_namespace_is_deleted_only_if_the_run_has_created_it(fake, is_taken):
    if is_taken:
        fake.put(obj("Namespace", "default"))
        fake.respond("POST", 409)
    with RunCleanup(fake.target()) as cleanup, suppress(BenchmarkError):
        cleanup.create_namespace({})
    assert (("namespaces", "", "default") in fake.objects) == is_taken


@pytest.mark.parametrize("failures", [0, 1])
def test_an_object_that_arrives_after_the_first_empty_list_is_deleted(fake, failures):
    fake.put(SECRET, after=0.05)
    fake.call_later(0.05, fake.respond, "GET", 503, failures)
    clean_secrets(fake)
    fake.sleep(1)
    assert list_names(fake) == []


def test_a_terminating_object_is_deleted_once_and_reported_every_two_seconds(fake):
    fake.put(STUCK)
    fake.remove(STUCK, after=5)
    shown = []
    clean_secrets(fake, shown.append)
    assert len(fake.lines("DELETE")) == 1
    assert shown == ["cleanup: deleting secrets 1/1", *["cleanup: 1 left, such as secrets/web"] * 2]


@pytest.mark.parametrize("cause", ["finalizer", "recreated"])
def test_the_cleanup_gives_up_without_progress_and_a_failed_list_is_none(fake, cause, capsys):
    fake.delay("", 2)
    for second in range(400):
        fake.put(STUCK if cause == "finalizer" else SECRET, after=second)
    fake.call_later(60, fake.respond, "GET", 503, 1)
    with pytest.raises(BenchmarkError, match="no progress for 120 s: 1 left"):
        clean_secrets(fake)
    assert REMOVAL_SECONDS < fake.now < REMOVAL_SECONDS + 10
    assert capsys.readouterr().err.endswith(f"with: kubectl delete secrets -n default -l {RUN_LABEL}=guest\n")


def test_the_cleanup_gives_up_on_a_server_that_keeps_failing(fake, capsys):
    fake.respond("GET", 503)
    with pytest.raises(BenchmarkError, match=r"no progress.* 503"), RunCleanup(fake.target()) as cleanup:
        cleanup.create_namespace({})
    assert capsys.readouterr().err.endswith("with: kubectl delete namespace default\n")


def test_leftovers_are_named_in_their_scope_without_those_that_vanish_by_themselves(fake):
    fake.put(pod(metadata=OURS), obj("ClusterRole", metadata=OURS), obj("Event", metadata=OURS))
    fake.put(obj("Secret", metadata=OURS | {"deletionTimestamp": "now"}))
    fake.respond("/nodes", 403)
    [note] = describe_leftovers(fake.endpoint, None, [], "k")
    assert note.partition("with: ")[2].split("; ") == [
        f"k delete clusterroles.rbac.authorization.k8s.io -l {RUN_LABEL}=guest",
        f"k delete pods -n default -l {RUN_LABEL}=guest",
    ]
    fake.respond("/nodes", 500)
    with pytest.raises(BenchmarkError, match="500"):
        list(describe_leftovers(fake.endpoint, None, [], "k"))


def test_a_stuck_cleanup_names_the_finalizer_and_the_cluster(fake, capsys):
    fake.put(obj("Secret", metadata=OURS | {"finalizers": ["example.com/held"]}))
    fake.respond("DELETE", 200)
    cleanup = RunCleanup(fake.target(is_guest=True), kubectl="kubectl --context=other")
    cleanup.collections.add("/api/v1/namespaces/default/secrets")
    with pytest.raises(BenchmarkError, match=r"remove a finalizer: example\.com/held"), cleanup:
        pass
    assert "with: kubectl --context=other delete secrets" in capsys.readouterr().err
