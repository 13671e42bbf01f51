"""The findings that a project has accepted, so that only new ones fail."""

import msgspec

from kube.shake.core.report import ShakeResult

Known = dict[str, list[str]]
"""The accepted differences by trial. A difference alone would not do, because many bugs show as ``the test fails``."""


def parse(content: bytes) -> Known:
    """Raises ValueError."""
    try:
        return msgspec.json.decode(content, type=Known)
    except msgspec.DecodeError as error:
        raise ValueError(
            f"it must be a JSON object with a list of differences for each trial: {error}"
        ) from None


def with_findings(known: Known, result: ShakeResult) -> bytes:
    """The file that accepts these findings. It keeps the trials that have no verdict, such as those of other shards."""
    clean = {each.trial for each in result.outcomes if each.verdict == "clean"}
    accepted = {trial: whats for trial, whats in known.items() if trial not in clean}
    for finding in result.findings:
        accepted |= dict.fromkeys(finding.trials, sorted(each.what for each in finding.differences))
    return msgspec.json.format(msgspec.json.encode(accepted, order="sorted"), indent=2) + b"\n"


def mark(known: Known, result: ShakeResult) -> None:
    """Mark the findings that are accepted in all of their trials."""
    for finding in result.findings:
        whats = {each.what for each in finding.differences}
        finding.is_known = all(whats <= {*known.get(trial, ())} for trial in finding.trials)
