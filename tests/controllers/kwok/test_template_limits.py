"""No small template takes much time or memory."""

import pytest

from kube.controllers.kwok.go_template import render
from kube.controllers.kwok.template_functions import TemplateError


@pytest.mark.parametrize(
    ("start", "step"),
    [
        ('"ab"', "print $a $a"),
        ('"aa"', 'replace "a" $a $a'),
        ('"ab"', 'join $a (splitList "b" (print $a $a))'),
        ('"ab"', "toJson (list $a $a)"),
        ("list 1", "list $a $a"),
        ("list 1", "concat $a $a"),
        ("list 1", 'dict "a" $a "b" $a'),
        ("3", "mul $a $a"),
        ('"a"', 'printf (repeat 9999 "%99999s")'),
        ('"a"', "YAML $a 9999999999"),
    ],
)
def test_a_value_that_keeps_growing_is_refused(start, step):
    with pytest.raises(TemplateError, match=r"takes more than|too long"):
        render(f"{{{{$a := {start}}}}}{{{{range 60}}}}{{{{$a = {step}}}}}{{{{end}}}}{{{{$a}}}}", {}, {})


@pytest.mark.parametrize("body", ["", "{{break}}"])
def test_nested_loops_that_do_nothing_are_refused(body):
    with pytest.raises(TemplateError, match="takes more than"):
        render("{{range 99999}}{{range 99999}}" + body + "{{end}}{{end}}", {}, {})
