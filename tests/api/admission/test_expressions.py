"""Which variables the expressions of webhooks and policies can read, and which types they may have."""

import pytest

from kube.api.admission.expressions import CONDITION_RESULT_TYPES, MESSAGE_RESULT_TYPES, AdmissionCelCompiler


@pytest.mark.parametrize(
    ("source", "fault"),
    [
        ("object.a == oldObject.a", ""),
        ("request.userInfo.groups.exists(g, g == 'a') && namespaceObject.metadata.labels['a'] == 'b'", ""),
        ("request.user == 'a'", "undefined field 'user'"),
        ("params.a == 1", "undeclared reference to 'params'"),
        ("variables.a == 1", "undeclared reference to 'variables'"),
        ("object.a", "must evaluate to bool but got dyn"),
    ],
)
def test_a_webhook_match_condition_is_evaluated(source: str, fault: str) -> None:
    found = AdmissionCelCompiler(params=False).compile(source, CONDITION_RESULT_TYPES)
    assert fault in found.fault
    assert (found.program is None) is bool(fault)


def test_a_policy_reads_parameters_and_the_variables_defined_before() -> None:
    compiler = AdmissionCelCompiler(params=True, composed=True)
    assert compiler.define_variable("a", "params.a").fault == ""
    assert compiler.define_variable("b", "variables.c").fault
    assert compiler.compile("string(variables.a)", MESSAGE_RESULT_TYPES).fault == ""
    assert "undefined field 'c'" in compiler.compile("string(variables.c)", MESSAGE_RESULT_TYPES).fault
