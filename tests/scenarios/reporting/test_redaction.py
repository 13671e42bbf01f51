"""The scenario's text in a report has no value of a Secret, however YAML spells it."""

import pytest

from kube.api.types.core_v1 import Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.scenarios.reporting.redaction import redact_scenario


@pytest.mark.parametrize(
    "text",
    [
        "m: {kind: Secret, stringData: {a: xq}}",
        'm: {kind: Secret, stringData: {a: "\\x78q\\u0021xq"}}',
        "m:\n  kind: Secret\n  stringData:\n    a: >\n      xq\n      xq\n    b: 'xq\n      xq'\n",
        "value: &v xq\nm: {kind: Secret, stringData: {a: *v, b: *v}}",
        "base: &b {kind: Secret}\nm: {<<: *b, data: {a: xq}}",
        "m: {kind: SecretList, items: [{data: {a: xq}}]}",
        "m: {kind: Secret, metadata: {annotations: {last-applied: xq}}}",
        'ü: {"kind": "Secret", "data": {"a": "xq"}}',
        '{\n\t"m": {"kind": "Secret", "data": {"a": "xq"}}}',
    ],
)
def test_values_are_hidden(text: str) -> None:
    assert "xq" not in redact_scenario(text, [])


def test_the_rest_of_the_text_stays() -> None:
    text = "# two objects\n- {kind: ConfigMap, data: {a: b}}\n- kind: Secret\n  stringData:\n    a: |\n      open-sesame\n    b: db1\n- {env: open-sesame, name: db1}\n"
    secret = Secret(metadata=ObjectMeta(name="db1"), string_data={"a": "open-sesame\n", "b": "db1"})
    assert redact_scenario(text, [secret]) == (
        '# two objects\n- {kind: ConfigMap, data: {a: b}}\n- kind: Secret\n  stringData:\n    a: "***"\n    b: "***"\n- {env: ***, name: db1}\n'
    )
