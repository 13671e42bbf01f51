"""Reads a Stage, and refuses by name whatever could not be played as KWOK plays it."""

from typing import Any

from kube.api.apiextensions.custom_object import to_json_tree
from kube.apimachinery.config_files import ConfigFile
from kube.base.chance import SeededRandom
from kube.controllers.kwok.expressions import CelEvaluator
from kube.controllers.kwok.go_template import check_template
from kube.controllers.kwok.lifecycle import StageLifecycle
from kube.controllers.kwok.player import OBJECT_FUNCTIONS
from kube.controllers.kwok.stage import Stage, StageSpec


def read_stage(obj: Any) -> Stage:
    """Raises ValueError."""
    spec = ConfigFile({}).decode_subtree(to_json_tree(obj).get("spec"), ("spec",), StageSpec)
    for step in spec.all_steps:
        for write in (step.patch, step.apply):
            if write is None:
                continue
            if write.impersonation is not None:
                raise ValueError("impersonation and statusPatchAs are not supported")
            check_template(write.template.strip(), OBJECT_FUNCTIONS)
    stage = Stage(obj.metadata.name, spec)
    StageLifecycle([stage], CelEvaluator(lambda: 0.0, SeededRandom(0)))
    return stage
