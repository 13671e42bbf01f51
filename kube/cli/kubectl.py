"""Detects the commands of kubectl and other tools, such as ``kube get pods``, and suggests the correct command line."""

import shlex
import shutil
from collections.abc import Sequence
from typing import Final

from kube.cli.errors import CommandError
from kube.cli.target import find_kubeconfig
from kube.cluster.names import list_running_clusters

VERBS: Final = frozenset((
    "annotate", "api-resources", "api-versions", "apply", "attach", "auth", "autoscale", "certificate", "cluster-info",
    "config", "cordon", "cp", "create", "debug", "delete", "describe", "diff", "drain", "edit", "events", "exec",
    "explain", "expose", "get", "kustomize", "label", "logs", "patch", "port-forward", "replace", "rollout", "run",
    "scale", "set", "taint", "top", "uncordon", "wait",
))  # fmt: skip
_KIND_EQUIVALENTS: Final = frozendict(
    {"create cluster": "up", "delete cluster": "down", "get clusters": "list"}
)
_OTHER_NAMES: Final = frozendict(
    {
        "completion": 'for bash, run: eval "$(_KUBE_COMPLETE=bash_source kube)". For zsh, it is zsh_source.',
        "node": "the nodes are chosen at the start, as in: kube up --nodes 5. To add one later, see kube kubelet --help.",
        "start": "use kube up",
        "status": "use kube list",
        "stop": "use kube down",
        "watch": "use kubectl get KIND --watch. For curl, kube env prints the address and a token.",
    }
)
"""Maps commands that similar tools have to what replaces them here."""
_KUBECTL_DOWNLOAD_URL: Final = "https://kubernetes.io/docs/tasks/tools/"


def reject_other_tools_command(arguments: Sequence[str]) -> None:
    """Raises CommandError if the arguments look like a command of another tool."""
    if hint := _OTHER_NAMES.get(arguments[0]):
        raise CommandError(f"kube has no command {arguments[0]}: {hint}")
    if arguments[0] == "run" and (
        program := next((each for each in arguments if each.endswith(".py")), None)
    ):
        lines = ("kube up --detach", 'eval "$(kube env)"', f"python {shlex.quote(program)}")
        raise CommandError(
            "\n  ".join(("kube has no command run. To run a program against a cluster:", *lines))
        )
    _reject_kubectl_command(arguments[1:] if arguments[0] == "kubectl" and arguments[1:] else arguments)


def _reject_kubectl_command(arguments: Sequence[str]) -> None:
    """Raises CommandError for a kubectl command, where flags may precede the verb."""
    verb = next((each for each in arguments if each in VERBS), None)
    if verb is None or not (arguments[0] == verb or arguments[0].startswith("-")):
        return
    if own := _KIND_EQUIVALENTS.get(" ".join(arguments[:2])):
        raise CommandError(f"{arguments[0]} {arguments[1]} is a command of kind. Here it is: kube {own}")
    lines = [f"{verb} is a command of kubectl. Run:"]
    if not any(each.startswith("--kubeconfig") for each in arguments):
        path = find_kubeconfig(None)
        if path and list_running_clusters():
            arguments = ["--kubeconfig", str(path), *arguments]
        elif path:
            lines.append("  kube up --detach --merge")
    lines.append(f"  kubectl {shlex.join(arguments)}")
    where = (
        "Other versions of kubectl are at"
        if shutil.which("kubectl")
        else "kubectl is not installed. Get it from"
    )
    raise CommandError("\n".join((*lines, f"{where} {_KUBECTL_DOWNLOAD_URL}")))
