"""Rules that assign simulated behaviour to pods by namespace, labels, image or owner. Does no I/O."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct
from msgspec.structs import force_setattr

from kube.api.helpers.simulated_exits import is_install_hook
from kube.api.types.core_v1 import Container, Pod
from kube.apimachinery import labels
from kube.apimachinery.config_files import ConfigFieldError
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.settings import check_fields
from kube.cri.programs.rules import image_name_variants
from kube.cri.simulated.behaviour import (
    KWOK_USAGE_PREFIX,
    POD_LEVEL_KEYS,
    PREFIX,
    SEED,
    UNKNOWN_END,
    UNSCRIPTED,
    default_behaviour,
    has_exit_annotation,
    is_idle_image,
)
from kube.cri.simulated.files import list_empty_volumes
from kube.cri.simulated.scripts import Script
from kube.cri.wildcard import matches_wildcard
from kube.kubelet.container import all_containers
from kube.kubelet.node.runtime_helper import iter_simulated_mounts, iter_statically_known_env_vars

if TYPE_CHECKING:
    Labels = str | Mapping[str, str]
else:
    Labels = Any

_CRONJOB_JOB_NAME: Final = re.compile(r"(.+)-[0-9]{6,}")
"""Matches the name of a Job that a CronJob created."""
_POD_TEMPLATE_HASH_LABEL: Final = "pod-template-hash"


class PodRule(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A rule that defines the simulated behaviour of the pods that match all of its conditions. In name
    patterns, ``*`` matches any string. Raises FieldError if a value is invalid.
    """

    namespace: str = "*"
    """A pattern for the pod's namespace."""
    name: str = "*"
    """A pattern for the pod's name."""
    node: str = "*"
    """A pattern for the name of the pod's node."""
    labels: Labels = EMPTY_MAP
    """A mapping of labels, or a selector such as ``app=web,tier!=cache``."""
    owner: str = ""
    """A pattern for the pod's owner as ``KIND/NAME``, such as ``Deployment/web`` or ``Job/*``."""
    image: str = ""
    """If set, ``script`` applies only to the containers whose image matches this pattern."""
    script: Script = Script()
    """The simulated behaviour of all containers in a matching pod."""
    containers: Mapping[str, Script] = EMPTY_MAP
    """The simulated behaviour of individual containers, by container name."""
    optional: bool = False
    """Whether a test may pass although this rule of its marker has matched no pod."""

    def __post_init__(self) -> None:
        check_fields(self)
        given = self.labels
        if not isinstance(given, str | Mapping):
            raise ConfigFieldError("labels", "expected a mapping of labels, or a selector such as app=web")
        text = (
            given if isinstance(given, str) else ",".join([f"{key}={value}" for key, value in given.items()])
        )
        try:
            labels.parse_label_selector(text)
        except ValueError as error:
            raise ConfigFieldError("labels", str(error)) from None
        force_setattr(self, "labels", text)
        if self.owner and "/" not in self.owner:
            raise ConfigFieldError("owner", f"{self.owner} is not KIND/NAME, as in Deployment/web")

    def matches_pod(self, pod: Pod) -> bool:
        meta = pod.metadata
        patterns = ((self.namespace, meta.namespace), (self.name, meta.name), (self.node, pod.spec.node_name))
        return (
            all(matches_wildcard(pattern, text) for pattern, text in patterns)
            and (not self.labels or labels.parse_label_selector(str(self.labels)).matches(meta.labels))
            and (
                not self.owner or any(matches_wildcard(self.owner, owner) for owner in iter_owner_names(pod))
            )
            and (not self.image or any(self._matches_image(each) for each in all_containers(pod.spec)))
        )

    def _matches_image(self, container: Container) -> bool:
        return any(matches_wildcard(self.image, name) for name in image_name_variants(container.image))

    def accepts_container(self, container: Container) -> bool:
        """Returns whether the rule selects this container of a matching pod without scripting it, which accepts
        its default behaviour in a strict simulation.
        """
        if self.script.specified_fields_as_strings:
            return False
        if self.containers:
            script = self.containers.get(container.name)
            return script is not None and not script.specified_fields_as_strings
        return not self.image or self._matches_image(container)

    def iter_container_annotations(self, pod: Pod) -> Iterator[tuple[str, str, str]]:
        """Yields (annotation key, container name, value) for each setting of the rule. Settings for all
        containers come last, with an empty container name.
        """
        containers = all_containers(pod.spec)
        for each in containers:
            if each.name in self.containers:
                yield from (
                    (key, each.name, text)
                    for key, text in self.containers[each.name].specified_fields_as_strings.items()
                )
        for key, text in self.script.specified_fields_as_strings.items():
            if not self.image or key in POD_LEVEL_KEYS:
                yield key, "", text
            else:
                yield from ((key, each.name, text) for each in containers if self._matches_image(each))


def iter_owner_names(pod: Pod) -> Iterator[str]:
    """Yields the pod's owners as ``KIND/NAME``. This includes indirect owners, such as a Deployment or
    CronJob.
    """
    hashed = f"-{pod.metadata.labels.get(_POD_TEMPLATE_HASH_LABEL, '')}"
    for owner in pod.metadata.owner_references:
        yield f"{owner.kind}/{owner.name}"
        if owner.kind == "ReplicaSet" and owner.name.endswith(hashed):
            yield f"Deployment/{owner.name.removesuffix(hashed)}"
        if owner.kind == "Job" and (run := _CRONJOB_JOB_NAME.fullmatch(owner.name)):
            yield f"CronJob/{run[1]}"


def find_containers_without_outcome(
    pod: Pod, script: Mapping[str, str], rules: Sequence[PodRule]
) -> list[Container]:
    """Returns the containers that a strict simulation fails. ``script`` is from ``build_simulation_annotations``."""
    own = [rule for rule in rules if rule.matches_pod(pod)]
    return [
        each
        for each in all_containers(pod.spec)
        if not has_exit_annotation(script, each.name)
        and not any(rule.accepts_container(each) for rule in own)
    ]


def iter_endless_containers(pod: Pod, script: Mapping[str, str]) -> Iterator[Container]:
    """Yields the containers that are meant to end, but would keep running if they were simulated."""
    if is_install_hook(script):
        return
    refused = script.get(UNSCRIPTED, "").split(",")
    for each in pod.spec.containers:
        command = (*each.command, *each.args)
        if (
            each.name in refused
            or has_exit_annotation(script, each.name)
            or is_idle_image(each.image, command)
        ):
            continue
        variables = tuple(iter_statically_known_env_vars(pod, each))
        files = list_empty_volumes(iter_simulated_mounts(pod, each))
        if default_behaviour("regular", pod.spec.restart_policy, command, variables, files) is UNKNOWN_END:
            yield each


def build_simulation_annotations(pod: Pod, rules: Sequence[PodRule], seed: int | None) -> Mapping[str, str]:
    """Returns the pod's annotations, plus the simulation settings of matching rules as further annotations.
    The pod's own annotations override rules, and earlier rules override later ones.
    """
    own = pod.metadata.annotations
    usage = {
        f"{key.removeprefix(KWOK_USAGE_PREFIX)}-usage": text
        for key, text in own.items()
        if key.startswith(KWOK_USAGE_PREFIX)
    }
    found = {
        **usage,
        **{key.removeprefix(PREFIX): text for key, text in own.items() if key.startswith(PREFIX)},
    }
    for rule in rules:
        if rule.matches_pod(pod):
            for key, container, text in rule.iter_container_annotations(pod):
                if key not in found:  # an existing pod-wide annotation takes precedence over this rule
                    found.setdefault(f"{key}.{container}" if container else key, text)
    if seed is not None:
        found.setdefault(SEED, str(seed))
    return {**own, **{f"{PREFIX}{key}": text for key, text in found.items()}}
