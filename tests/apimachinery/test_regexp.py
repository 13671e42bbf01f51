"""Regular expressions match as in Go, and fail with its messages."""

import pytest
import re2
from hypothesis import given
from hypothesis import strategies as st

from kube.apimachinery import regexp
from kube.apimachinery.regexp import RegexpError, compile_regexp
from kube.base.cache import clear_memoized_caches


@pytest.fixture(params=["compiled", "interpreted"])
def compile_pattern(request, monkeypatch):
    """Returns a function that compiles a pattern without the cache, which could have it from the other way."""
    if request.param == "interpreted":
        monkeypatch.setattr(regexp, "_MAX_LENGTH", 0)
    return regexp._compile


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("(a", "missing closing ): `(a`"),
        (r"\p{Foo}", r"invalid character class range: `\p{Foo}`"),
        (r"(\pL", r"missing closing ): `(\pL`"),
        (r"a\C", r"invalid escape sequence: `\C`"),
        ("(?P<é>a)", "invalid named capture: `(?P<é>`"),
        ("a)(", "unexpected ): `a)(`"),
        ("(a{50}){50}", "invalid repeat count: `{50}`"),
        ("a**", "invalid nested repetition operator: `**`"),
        ("(?=a)", "invalid or unsupported Perl syntax: `(?=`"),
        ("a\\", "trailing backslash at end of expression: ``"),
    ],
)
def test_an_invalid_pattern_gets_the_message_of_go(compile_pattern, text, message):
    with pytest.raises(RegexpError) as error:
        compile_pattern(text)
    assert str(error.value) == f"error parsing regexp: {message}"


def test_a_memoized_expression_has_a_small_budget_for_its_cache_of_states():
    text = "^[ab]*a[ab]{20}c$"
    assert compile_regexp(text) is compile_regexp(text)
    assert compile_regexp(text).max_bytes <= 256 << 10


def test_a_unicode_class_takes_few_instructions_for_each_repetition():
    compiled = compile_regexp(r"^[\p{L}\p{Z}\p{N}_.-]{0,1000}$")
    assert compiled.size < 20_000
    assert compiled.matches("größe 漢字 ٣" * 100)
    assert not compiled.matches("ö" * 1001)
    assert not compiled.matches("größe€")


def test_an_expression_that_is_too_large_for_the_cache_is_shared_while_it_is_held():
    text = ".{1000}" * 30
    held = compile_regexp(text)
    clear_memoized_caches()
    assert compile_regexp(text) is held


@pytest.mark.parametrize(("part", "most"), [(".{1000}", 3355), ("a{0,1000}", 1677)])
def test_the_largest_expression_is_that_of_go(part, most):
    assert compile_regexp(part * most).matches("a") == ("0," in part)
    with pytest.raises(RegexpError, match="expression too large"):
        compile_regexp(part * (most + 1))


def test_re2_gets_no_large_program_because_it_compiles_with_the_gil():
    compiled = compile_regexp(f"^{'.{0,1000}x' * 300}$")
    assert compiled.size < 2000
    assert not compiled.matches("é" * 1001)


def test_any_number_of_classes_may_stand_beside_a_unicode_class():
    letters = [chr(0x4E00 + number) for number in range(600)]
    compiled = compile_regexp("^" + "".join(rf"[\p{{Greek}}{each}]" for each in letters))
    assert compiled.matches("λ" + "".join(letters[1:]))
    assert not compiled.matches("".join(reversed(letters)))


@pytest.mark.parametrize(
    ("pattern", "text", "found"),
    [
        (r"\pL+", "größe 12 漢字", ["größe", "漢字"]),
        (r"\p{Letter}\p{decimal number}", "ä٣ ab", ["ä٣"]),
        (r"\p{greek}+|é", "αβ èé", ["αβ", "é"]),
        (r"\P{ASCII}", "aé", ["é"]),
        (r"\p{^Assigned}", "a\u0378", ["\u0378"]),
        (r"\pC", "a\n\u0378", ["\n", "\u0378"]),
        (r"[\p{LC}-]+", "aǅ-漢", ["aǅ-"]),
        (r"(?i:é)é\pN", "ÉÉ1 Éé2", ["Éé2"]),
        (r"(?i)k\pN", "\u212a1 ö2", ["\u212a1"]),
        (r"\Qé.\E\pL", "éxa é.ü", ["é.ü"]),
        (r"[^\pL\x{20ac}]", "ä€£", ["£"]),
        (r"(?P<name>\pL)\d", "ä1", ["ä1"]),
        (r"\B", "aéb", []),
        ("(a|ab){2,}?c|b+?", "aabc bb", ["aabc", "b", "b"]),
        ("(?U)a+|(?m)^b$", "aa\nb\nbb", ["a", "a", "b"]),
        ("(|a)*", "aa", ["", "", ""]),
        ("(a{2}b?){1,2}", "aabaaaab", ["aabaa", "aab"]),
        ("a{01}?", "a{01", ["a{01"]),
    ],
)
def test_matches_are_those_of_go(compile_pattern, pattern, text, found):
    compiled = compile_pattern(pattern)
    assert list(compiled.find_all(text)) == found
    assert compiled.matches(text) == bool(found)


PARTS = (
    *(r"\pL", r"\P{Lu}", r"\p{Greek}", r"[\pN_é]", r"[^\p{Ll}]", r"[]à-ü]", r"\xe9", r"\Qß.\E", r"\W", r"\b"),
    *("É", "σ", "k", "s", ".", "|", "(?i)", "(?-i)", "(?i:é)", "(é|a)+", "a{0,2}"),  # noqa: RUF001  # a Greek letter
)


@pytest.mark.long
@given(st.lists(st.sampled_from(PARTS), max_size=4), st.text("aks_1.\u212a\u017féÉüßẞςΣ漢٣€\n", max_size=8))
def test_reduced_classes_match_what_the_whole_ones_do(parts, text):
    pattern = "".join(parts) + r"\pL?"
    assert compile_regexp(f"^(?:{pattern})$").matches(text) == bool(re2.fullmatch(pattern, text))
