"""The language of Go's text/template."""

import pytest

from kube.controllers.kwok.go_template import render
from kube.controllers.kwok.template_expressions import MAX_OUTPUT
from kube.controllers.kwok.template_functions import TemplateError

POD = {
    "metadata": {"name": "web", "labels": {"b": "2", "a": "1"}},
    "spec": {"containers": [{"name": "x"}, {"name": "y"}], "hostNetwork": True},
}


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("plain", "plain"),
        ("{{ .metadata.name }}", "web"),
        ("a {{- /* c */ -}} b {{/* c */}}d", "ab d"),
        ("a  {{- .metadata.name -}}  b", "awebb"),
        ("{{ .metadata.gone }}|{{ .gone.far.away }}", "<no value>|<no value>"),
        ("{{ $n := .metadata.name }}{{ $n }}-{{ $.spec.hostNetwork }}", "web-true"),
        ("{{ $n := 1 }}{{ if true }}{{ $n = 2 }}{{ end }}{{ $n }}", "2"),
        ("{{ $n := 1 }}{{ if true }}{{ $n := 2 }}{{ end }}{{ $n }}", "1"),
        ("{{ range .spec.containers }}{{ .name }},{{ end }}", "x,y,"),
        ("{{ range $i, $c := .spec.containers }}{{ $i }}{{ $c.name }}{{ end }}", "0x1y"),
        ("{{ range $k, $v := .metadata.labels }}{{ $k }}{{ $v }}{{ end }}", "a1b2"),
        ("{{ range .gone }}x{{ else }}none{{ end }}", "none"),
        ("{{ range .spec.containers }}{{ if eq .name `y` }}{{ break }}{{ end }}{{ .name }}{{ end }}", "x"),
        ("{{ range .spec.containers }}{{ if eq .name `x` }}{{ continue }}{{ end }}{{ .name }}{{ end }}", "y"),
        ("{{ if eq 1 2 }}a{{ else if lt 1 2 }}b{{ else }}c{{ end }}", "b"),
        ("{{ with .metadata }}{{ .name }}{{ end }}{{ with .gone }}x{{ else }}{{ .metadata.name }}{{ end }}", "webweb"),
        ('{{ or .gone "default" }} {{ and 1 0 }} {{ not .gone }}', "default 0 true"),
        ('{{ index .metadata.labels "b" }}{{ (index .spec.containers 1).name }}', "2y"),
        ('{{ .metadata.name | upper | printf "%s-%03d" "n" 7 }}', "n-007"),
        ('{{ printf "%q %v %d%%" "a" .spec.hostNetwork 5 }}', '"a" true 5%'),
        ("{{ .metadata.labels }} {{ len .spec.containers }}", "map[a:1 b:2] 2"),
        ('{{ default "x" .gone }}{{ "}}" }}{{ `raw` }}', "x}}raw"),
        ('{{ ceil (divf (atoi "5") 2) }} {{ atoi "x" }} {{ int "x" }} {{ floor -1.5 }} {{ round 1.25 1 }}', "3 0 0 -2 1.3"),
        ("{{ addf 0.1 0.2 }} {{ add1f 1 }} {{ subf 1 0.9 }} {{ mulf 1234567 2 }} {{ maxf 1 2.5 }} {{ minf 1 2.5 }}", "0.3 2 0.1 2.469134e+06 2.5 1"),
        ("{{ div -7 2 }} {{ mod -7 2 }} {{ mul 2 3 4 }} {{ until -2 }} {{ untilStep 0 5 2 }}", "-3 -1 24 [0 -1] [0 2 4]"),
        ('{{ prepend (list "" "a") "b" | compact | reverse }} {{ list "b" "a" | sortAlpha }}', "[a b] [a b]"),
        ('{{ (split "/" "a/b")._1 }} {{ cat "a" nil 1 }} {{ all 1 0 }} {{ any 1 0 }}', "b a 1 false true"),
        ('{{ dig "metadata" "name" "x" . }} {{ dig "a" "b" "x" . }} {{ pick .metadata.labels "a" "c" }}', "web x map[a:1]"),
        ("{{ if(eq 1 2) }}a{{ else if\n.metadata }}{{ toJson .metadata.labels }}{{ end }}", '{"a":"1","b":"2"}'),
        ("{{ 5 | Quote }}{{ .metadata.name | Quote }}", '"5""web"'),
        ("a:{{ YAML .spec.containers 1 }}", 'a:\n  [{"name": "x"}, {"name": "y"}]'),
    ],
)  # fmt: skip
def test_templates_are_rendered(template, text):
    assert render(template, POD, {}) == text


@pytest.mark.parametrize(
    ("template", "message"),
    [
        ("{{ nothing . }}", "function nothing is not defined"),
        ("{{ if }}x{{ end }}", "unexpected syntax"),
        ("{{ .a", "unclosed action"),
        ("{{ end }}", "unexpected {{end}}"),
        ("{{ if true }}x", "no end"),
        ("{{ $x }}", "undefined variable \\$x"),
        ("{{ .metadata.name.first }}", "can't evaluate field first in web"),
        ("{{ index .spec.containers 9 }}", "error calling index"),
        ("{{ range until 100000 }}{{ range until 100000 }}x{{ end }}{{ end }}", "takes more than"),
        (f"{{{{ repeat {MAX_OUTPUT} `xy` }}}}", "gets too long"),
        (f"{{{{ indent {MAX_OUTPUT} `xy` }}}}", "gets too long"),
        (f"{{{{ printf `%{MAX_OUTPUT}d` 1 }}}}", "gets too long"),
        ("{{ break }}", "only allowed inside a range"),
        ('{{ define "x" }}{{ end }}', "define is not supported"),
    ],
)
def test_invalid_templates_are_rejected(template, message):
    with pytest.raises(TemplateError, match=message):
        render(template, POD, {})
