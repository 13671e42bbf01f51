"""The file of known findings that a project has accepted, so that only new findings cause a failure."""

from typing import Final

import msgspec

from kube.base.text import decode_and_normalize_text
from kube.shake.core.differences import DifferenceKey, get_object_ref
from kube.shake.core.report import ShakeResult

KnownFindings = dict[str, list[DifferenceKey | str]]
"""Maps each trial name to the differences that the user has accepted. They are listed per trial, because
unrelated bugs often have the same difference, such as a failing test. Older files contain sentences.
"""

_LEGACY_SENTENCE_BY_TYPE: Final = frozendict(
    {
        "missing": "{ref} is missing",
        "left-over": "{ref} is left over",
        "stuck": "{ref} is stuck in deletion",
        "field": "{ref} differs in {subject}",
        "recreated": "{ref} was deleted and created again",
        "deleted": "{ref} was deleted by the operator",
        "not-deleted": "{ref} was not deleted",
        "rbac": "RBAC refuses to let the operator {subject}",
        "test-fails": "the test fails",
        "test-hangs": "the test does not end",
        "test-gives-up": "the test gives up while a state is hidden",
        "never-settles": "the cluster never settles",
        "operator-ends": "the operator ends",
        "no-connection": "the operator does not connect",
    }
)
"""The sentences of older files. They are a file format, so they must not follow changes of the report's wording."""
_LEGACY_PREFIX_BY_STEP: Final = frozendict(
    {
        "": "",
        "change": "unlike a fresh object: ",
        "revert": "after taking it back: ",
    }
)


def parse_known_findings(content: bytes) -> KnownFindings:
    """Parses a known-findings file. Raises ValueError if it is malformed."""
    try:
        return msgspec.json.decode(decode_and_normalize_text(content), type=KnownFindings)
    except msgspec.DecodeError as error:
        raise ValueError(
            f"it must be a JSON object with a list of differences for each trial: {error}"
        ) from None


def encode_known_findings(known: KnownFindings, result: ShakeResult) -> bytes:
    """Returns the new content of the known-findings file, in which every finding in ``result`` is listed as
    accepted. Existing entries are kept for fault-injection trials that did not run.
    """
    clean = {each.trial for each in result.outcomes if each.verdict == "clean"}
    accepted = {trial: keys for trial, keys in known.items() if trial not in clean}
    for finding in result.findings:
        for trial in finding.trials:
            accepted[trial] = [*sorted(each.key for each in finding.differences)]
    return msgspec.json.format(msgspec.json.encode(accepted, order="deterministic"), indent=2) + b"\n"


def mark_known_findings(known: KnownFindings, result: ShakeResult) -> None:
    """Marks a finding as known if the file accepts each of its differences for each of its trials."""
    for finding in result.findings:
        finding.is_known = all(
            _is_accepted(each.key, known.get(trial, []))
            for trial in finding.trials
            for each in finding.differences
        )


def _is_accepted(key: DifferenceKey, accepted: list[DifferenceKey | str]) -> bool:
    if key in accepted:
        return True
    if (template := _LEGACY_SENTENCE_BY_TYPE.get(key.type)) is None:
        return False
    sentence = template.format(ref=get_object_ref(key), subject=key.subject)
    return _LEGACY_PREFIX_BY_STEP[key.step] + sentence in accepted
