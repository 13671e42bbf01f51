"""The file of known findings that a project has accepted, so that only new findings cause a failure."""

import msgspec

from kube.shake.core.report import ShakeResult

KnownFindings = dict[str, list[str]]
"""Maps each trial name to the findings that the user has accepted. The findings are listed per trial, because
unrelated bugs often have the same message, such as ``the test fails``.
"""


def parse_known_findings(content: bytes) -> KnownFindings:
    """Parses a known-findings file. Raises ValueError if it is malformed."""
    try:
        return msgspec.json.decode(content, type=KnownFindings)
    except msgspec.DecodeError as error:
        raise ValueError(
            f"it must be a JSON object with a list of differences for each trial: {error}"
        ) from None


def encode_known_findings(known: KnownFindings, result: ShakeResult) -> bytes:
    """Returns the new content of the known-findings file, in which every finding in ``result`` is listed as
    accepted. Existing entries are kept for fault-injection trials that did not run.
    """
    clean = {each.trial for each in result.outcomes if each.verdict == "clean"}
    accepted = {trial: whats for trial, whats in known.items() if trial not in clean}
    for finding in result.findings:
        accepted |= dict.fromkeys(finding.trials, sorted(each.what for each in finding.differences))
    return msgspec.json.format(msgspec.json.encode(accepted, order="sorted"), indent=2) + b"\n"


def mark_known_findings(known: KnownFindings, result: ShakeResult) -> None:
    """Marks a finding as known if the file of known findings accepts it for every trial in which it
    occurred.
    """
    for finding in result.findings:
        whats = {each.what for each in finding.differences}
        finding.is_known = all(whats <= {*known.get(trial, ())} for trial in finding.trials)
