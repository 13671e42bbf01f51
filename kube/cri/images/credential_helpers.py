"""Queries the Docker credential helpers in which ``docker login`` stores passwords.

Follows docker/cli (cli/config/credentials) and the docker-credential-helpers protocol.
"""

import shutil
import subprocess
from typing import Final

import msgspec

from kube.cri.images.keyring import KeyringError
from kube.cri.interface import AuthConfig

_NOT_FOUND: Final = "credentials not found in native keychain"
_TOKEN_USER: Final = "<token>"  # noqa: S105  # the user name that marks a token


class _HelperResponse(msgspec.Struct, rename="pascal"):
    secret: str
    username: str = ""


def query_credential_helper(helper: str, server: str) -> tuple[AuthConfig, ...]:
    """Returns the helper's credentials for a server, as a tuple with at most one entry. Raises KeyringError.

    There is no timeout, because the helper may ask the user to unlock a keychain.
    """
    name = f"docker-credential-{helper}"
    program = shutil.which(name)
    if program is None:
        raise KeyringError(f"the credential helper {name} is not on the PATH")
    try:
        done = subprocess.run([program, "get"], input=server.encode(), stdout=subprocess.PIPE, check=False)  # noqa: S603  # the helper comes from the user's own config
    except OSError as error:
        raise KeyringError(f"the credential helper {name} does not start: {error.strerror}") from None
    said = done.stdout.decode(errors="replace").strip()
    if said == _NOT_FOUND:
        return ()
    if done.returncode:
        why = said or f"exit status {done.returncode}"
        raise KeyringError(f"the credential helper {name} has failed for {server}: {why}")
    try:
        response = msgspec.json.decode(said, type=_HelperResponse)
    except msgspec.DecodeError:
        raise KeyringError(f"the credential helper {name} has printed no JSON with a Secret") from None
    if not response.secret:
        return ()
    if response.username == _TOKEN_USER:
        return (AuthConfig(identity_token=response.secret),)
    return (AuthConfig(response.username, response.secret),)
