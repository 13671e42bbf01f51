import pytest
from hypothesis import given
from hypothesis import strategies as st
from objects import meta, template

from kube.api.types.batch_v1 import Job, JobSpec
from kube.controllers.job.indexes import IndexSet, build_indexed_template, pod_prefix_with_index

SOME = st.frozensets(st.integers(0, 60))


def of(values):
    return IndexSet().with_indexes(values)


@given(SOME, SOME)
def test_indexes_behave_like_a_set(a, b):
    assert of(a).union(of(b)) == of(a | b)
    assert of(a).count_common(of(b)) == len(a & b)
    assert len(of(a)) == len(a)
    assert [each for each in range(61) if each in of(a)] == sorted(a)


@given(SOME, st.integers(1, 70))
def test_indexes_round_trip_through_their_string(values, completions):
    held = {each for each in values if each < completions}
    assert IndexSet.parse(str(of(values)), completions) == of(held)


@given(SOME, st.integers(0, 20), st.integers(0, 70))
def test_free_indexes_are_the_lowest_missing_ones(values, count, completions):
    expected = [each for each in range(completions) if each not in values][:count]
    assert of(values).lowest_missing_indexes(count, completions) == expected


@pytest.mark.parametrize(
    ("values", "text"),
    [
        pytest.param([], "", id="none"),
        pytest.param([3], "3", id="one"),
        pytest.param([3, 4], "3,4", id="two-in-a-row"),
        pytest.param([1, 3, 4, 5, 7], "1,3-5,7", id="mixed"),
    ],
)
def test_indexes_are_formatted_as_intervals(values, text):
    assert str(of(values)) == text


@pytest.mark.parametrize("text", ["x", "1-x", "-3", ",,"])
def test_unparsable_intervals_are_skipped(text):
    assert IndexSet.parse(f"{text},9", 10) == of([9])


def test_the_template_of_an_index_has_it_everywhere():
    job = Job(metadata=meta("work"), spec=JobSpec(template=template()))
    made = build_indexed_template(job, 7)
    assert made.metadata.annotations["batch.kubernetes.io/job-completion-index"] == "7"
    assert made.metadata.labels == {"app": "web", "batch.kubernetes.io/job-completion-index": "7"}
    assert made.spec.hostname == "work-7"
    (variable,) = made.spec.containers[0].env
    assert variable.name == "JOB_COMPLETION_INDEX"
    assert (
        variable.value_from.field_ref.field_path
        == "metadata.labels['batch.kubernetes.io/job-completion-index']"
    )


@pytest.mark.parametrize(
    ("name", "prefix"),
    [pytest.param("work", "work-12-", id="usual"), pytest.param("w" * 63, "w" * 54 + "-12-", id="cut")],
)
def test_the_pod_name_prefix_includes_the_index(name, prefix):
    assert pod_prefix_with_index(name, 12) == prefix
