"""What the HTML and the Markdown report of `kube bench run` say: the verdict, and a table for each step."""

from collections import Counter

from kube.bench.reporting.results import POD_HEALTH, RunResult, as_markdown, escape_markdown

MAIN_TIMES = ("request to pod ready", "copy ready", "copy gone")
"""A step's chart shows the first of these that it has."""
_WORDS = {"holds": "met", "fails": "failed", "noise": "within noise", "better": "better", "worse": "worse"}
_DETAILS = ("pod scheduled", "pod started", "pod ready", "server CPU", "generator CPU")


def judge_run(result: RunResult) -> tuple[str, str]:
    """Returns the outcome as a CSS class, and the verdict."""
    if result.invalid:
        return (
            "unchecked",
            "Some values gave an invalid run" if result.sweep and result.rows else "This run is invalid",
        )
    outcomes: list[str] = [each.outcome for each in result.checks]
    headings, *lines = result.table()
    changes = [line[-1] for line in lines if line[-1]] if headings[-1] == "verdict" else []
    sentences = []
    checked = "Checks" if result.guarantees or result.sweep else "Thresholds"
    for title, found in ((checked, outcomes), ("Compared rows", changes)):
        if counts := Counter(_WORDS.get(each, "not checked") for each in found):
            sentences.append(
                f"{title}: " + ", ".join(f"{count} of {len(found)} {word}" for word, count in counts.items())
            )
    verdict = ". ".join(sentences) or "The run is valid. It has no thresholds"
    if "fails" in outcomes or "worse" in changes:
        return "fails", verdict
    return "holds" if {*outcomes, *changes} <= {"holds", "better", "noise"} else "unchecked", verdict


def list_facts(result: RunResult) -> list[tuple[str, str]]:
    facts = [(key, value) for key, value in result.facts.items() if key != "Limit"]
    return [*facts, *((f"Server {key}", value) for key, value in result.server.items())]


def list_reasons(result: RunResult) -> list[str]:
    """Returns the sentences behind the verdict, the bad news first."""
    checks = sorted(result.checks, key=lambda each: each.outcome == "holds")
    return [
        *(f"Limit: {value}" for key, value in result.facts.items() if key == "Limit"),
        *(f"Invalid: {why}" for why in result.invalid),
        *(f"{each.outcome.capitalize()}: {each.text}" for each in checks),
    ]


def list_sections(result: RunResult) -> dict[str, str]:
    """Returns the prefix and the caption of each table. A single step's table has all rows."""
    if len(result.steps) == 1 or POD_HEALTH in result.steps:
        return result.steps
    totals = {
        "limit": "the steps above show the trial at this rate",
        POD_HEALTH: "until each was deleted or the run ended",
        "requests": "those of the operator in all steps",
        "operator": "in all steps",
    }
    return result.steps | {name: text for name, text in totals.items() if name not in result.steps}


def build_step_table(result: RunResult, step: str) -> list[list[str]]:
    """Returns the step's main rows without empty columns, or nothing if it has no figures."""
    headings, *lines = result.table()
    body = []
    for title, *cells in lines:
        prefix, _, name = title.rpartition(": ")
        if prefix == step and (not name.startswith(_DETAILS) or cells[-1] in ("better", "worse")):
            body.append([name, *cells])
        elif prefix != step and len(result.steps) == 1:
            body.append([title, *cells])
    columns = [column for column in zip(headings, *body, strict=True) if any(column[1:])]
    return [list(line) for line in zip(*columns, strict=True)]


def render_markdown(result: RunResult) -> str:
    if not result.steps:
        return as_markdown(result.summary)
    lines = [*list_reasons(result), *(f"{key}: {value}" for key, value in list_facts(result))]
    lines += [f"Note: {note}" for note in result.notes]
    blocks = [
        f"# {escape_markdown(result.benchmark)}\n",
        f"**{judge_run(result)[1]}**\n",
        "".join(f"- {escape_markdown(line)}\n" for line in lines),
    ]
    if result.search:
        blocks += ["## Latency by rate\n", as_markdown(result.search.table())]
    for step, load in list_sections(result).items():
        if table := build_step_table(result, step):
            blocks += [f"## {escape_markdown(f'{step}: {load}')}\n", as_markdown(table)]
    return "\n".join(blocks)
