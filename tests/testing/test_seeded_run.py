"""What a run reports about programs that crash or never run."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from kube import Cluster, ImageRule
from kube.base.sources import SourceError
from kube.simulation.network.rule_usage import RuleUsage
from kube.testing.seeded_run import SeededRun
from tests.cri.programs.workloads import build_pod


def run_pod(programs, seconds=0):
    async def test(kube_cluster):
        await kube_cluster.client.wait_for("pod/web")
        await asyncio.sleep(seconds)

    run = SeededRun(0, is_verbose=False, programs=programs, manifests=build_pod())
    run.call(test, {"kube_cluster": None})
    return run


@pytest.mark.parametrize(
    ("app", "directory"), [("typo:app", ""), ("typo.main:app", ""), ("main:typo", ""), ("main:app", "typo")]
)
def test_a_missing_application_fails_even_a_test_that_ends_before_the_import(tmp_path, app, directory):
    (tmp_path / "main.py").touch()
    with pytest.raises(SourceError, match=r"the rule for web can't run: .*typo"):
        run_pod([ImageRule(image="web", app=app, directory=str(tmp_path / directory))])


def test_a_module_that_raises_only_crashes_its_container(tmp_path):
    (tmp_path / "main.py").write_text("raise OSError('no database')")
    assert (
        "no database" in run_pod([ImageRule(image="web", app="main:app", directory=str(tmp_path))], 5).report
    )


def test_an_unused_rule_of_the_tests_own_cluster_is_noted_only_if_an_image_was_simulated():
    async def idle(_):
        await asyncio.Event().wait()

    def list_notes(programs):
        async def test():
            async with Cluster(programs=programs, manifests=build_pod()) as cluster:
                await cluster.client.wait_for("pod/web")

        run = SeededRun(0, is_verbose=False)
        run.call(test, {})
        return run.notes

    (note,) = list_notes({"typo": idle})
    assert '"typo" matched no image, and these images ran no code: web.' in note
    assert list_notes({"typo": idle, "web": idle}) == []


@pytest.mark.parametrize("is_grouped", [False, True])
def test_the_timeline_has_the_cause_of_a_crash_and_shows_no_crash_as_a_plain_exit(is_grouped):
    async def crash():
        raise OSError("no database\n\n(see the manual)")

    async def web(_):
        if not is_grouped:
            await crash()
        async with asyncio.TaskGroup() as group:
            group.create_task(crash())

    report = run_pod({"web": web}, 600).report
    assert "exit code 1: OSError: no database (see the manual)\n" in report
    assert "exited\n" not in report


def test_a_missing_library_of_an_application_only_crashes_its_container(tmp_path):
    (tmp_path / "main.py").write_text("import absent_library")
    rule = ImageRule(image="web", app="main:app", directory=str(tmp_path))
    assert "absent_library" in run_pod([rule], 5).report


def test_the_tests_own_timeout_is_raised_as_it_is():
    with pytest.raises(TimeoutError, match=r"^$"):
        SeededRun(0, is_verbose=False).call(lambda: asyncio.wait_for(asyncio.sleep(2), 1), {})


def test_the_note_names_only_the_unused_rules_and_the_images_without_one():
    usage = RuleUsage()
    usage.rules, usage.images = [ImageRule(image=each, app="a:b") for each in ("web", "typo")], {"web", "db"}
    (note,) = usage.describe_unused_rules()
    assert '"typo" matched no image, and these images ran no code: db.' in note


@pytest.mark.kube_simulation(seeds=1)
async def test_the_fixture_has_a_cluster_without_any_settings(kube_cluster):
    assert list(kube_cluster.nodes) == ["node-0"]


def test_the_cluster_runs_even_if_the_test_does_not_take_the_fixture():
    async def web(pod):
        started.add(pod.name)

    started = set()
    run = SeededRun(0, is_verbose=False, programs={"web": web}, manifests=build_pod())
    run.call(lambda: asyncio.sleep(5), {})
    assert started == {"web"}


def test_a_run_works_outside_the_main_thread():
    run = SeededRun(0, is_verbose=False)
    with ThreadPoolExecutor() as executor:
        executor.submit(run.call, lambda: asyncio.sleep(5), {}).result()
    assert "5.000s   the test ended" in run.report
