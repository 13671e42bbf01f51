"""Keeps the values of Secrets out of reports, which often end up in an issue or in the public log of a CI job."""

import json
import re
from base64 import b64encode
from collections.abc import Collection, Iterable
from typing import Final

from kube.api.types.core_v1 import Secret

REDACTED_PLACEHOLDER: Final = "***"


def collect_strings_to_redact(secrets: Iterable[Secret]) -> set[str]:
    """Returns the strings that would reveal a Secret value: its base64 form, and each of its lines in plain,
    JSON-escaped and Python-escaped form.
    """
    found = set()
    for secret in secrets:
        if secret.type == "helm.sh/release.v1":  # Helm release Secrets hold large archives
            continue
        data = dict(secret.data)
        if secret.type == "kubernetes.io/service-account-token":
            data.pop("namespace", None)
        for value in (*data.values(), *(each.encode() for each in secret.string_data.values())):
            found.add(b64encode(value).decode())
            for line in map(bytes.strip, value.splitlines()):
                text = line.decode(errors="replace")
                found |= {text, repr(line)[2:-1]}
                found |= {json.dumps(text, ensure_ascii=each)[1:-1] for each in (True, False)}
    # Don't redact trivial values such as "1" or "true". They occur all over a report, so redacting them would
    # garble the report and give the value away.
    return {each for each in found if len(each) > 2 and each.lower() not in ("true", "false")}


def redact(text: str, secrets: Collection[str], names: Collection[str] = ()) -> str:
    """Replaces each of the ``secrets`` in the text with asterisks. Very short secrets are replaced only where
    they form a whole word. The ``names`` of objects stay, even if a Secret's value is a part of one.

    Call this before truncating the text, or part of a secret could remain visible.
    """
    found = sorted((each for each in secrets if each in text), key=len, reverse=True)
    if not found:
        return text
    # A name that is itself a part of a secret would protect that secret.
    spared = [each for each in names if each in text and not any(each in secret for secret in found)]
    patterns = [re.escape(each) for each in sorted(spared, key=len, reverse=True)]
    patterns += (re.escape(each) if len(each) > 3 else rf"(?<!\w){re.escape(each)}(?!\w)" for each in found)
    return re.sub("|".join(patterns), lambda it: it[0] if it[0] in spared else REDACTED_PLACEHOLDER, text)
