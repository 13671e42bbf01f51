"""Keeps the values of Secrets out of reports, which often end up in an issue or in the public log of a CI job."""

import json
import re
from base64 import b64encode
from collections.abc import Collection, Iterable
from typing import Final

from kube.api.types.core_v1 import Secret

HIDDEN: Final = "***"


def spellings(secrets: Iterable[Secret]) -> set[str]:
    """Return the values as programs print them: in base64, and each line as it is, in JSON and as Python's bytes."""
    found = set()
    for secret in secrets:
        if secret.type == "helm.sh/release.v1":  # large archives
            continue
        for value in (*secret.data.values(), *(each.encode() for each in secret.string_data.values())):
            found.add(b64encode(value).decode())
            for line in map(bytes.strip, value.splitlines()):
                text = line.decode(errors="replace")
                found |= {text, repr(line)[2:-1]}
                found |= {json.dumps(text, ensure_ascii=each)[1:-1] for each in (True, False)}
    # Hiding "1" or "true" would garble the counts and states of a report, and thereby reveal the value.
    return {each for each in found if len(each) > 2 and each.lower() not in ("true", "false")}


def redact(text: str, secrets: Collection[str]) -> str:
    """``secrets`` come from ``spellings``. Very short ones match only as whole words.

    Call this before the text is shortened, or a part of a value would remain.
    """
    found = sorted((each for each in secrets if each in text), key=len, reverse=True)
    patterns = (re.escape(each) if len(each) > 3 else rf"(?<!\w){re.escape(each)}(?!\w)" for each in found)
    return re.sub("|".join(patterns), HIDDEN, text) if found else text
