from kube.api.resources import build_builtin_resource_table


def test_a_put_creates_the_core_kinds_that_it_creates_in_kubernetes():
    core = [each for each in build_builtin_resource_table() if not each.group]
    assert {each.kind for each in core if each.created_by_update} == {
        "Endpoints",
        "Event",
        "LimitRange",
        "Service",
    }
