"""The types that appear in public signatures but that programs rarely import: type aliases, results, settings
and opaque handles. Import them for type annotations.

This module only exports names. The types are defined in the packages that use them.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.actors.controller_manager import WaitSynced
    from kube.actors.informer import ActorInformer
    from kube.actors.informer import Handler as InformerHandler
    from kube.actors.runtime.introspection import ActorInfo
    from kube.api.resources.record import Resource
    from kube.api.resources.table import ResourceTable
    from kube.apimachinery.quantity import Quantity
    from kube.apimachinery.time import Duration, Time
    from kube.apimachinery.watch import WatchEvent
    from kube.apiserver.authentication.request_header import RequestHeader
    from kube.apiserver.testbench.rules import FaultSelection
    from kube.apiserver.tuning import Tuning
    from kube.base.cause import Cause
    from kube.base.chance import SeededRandom
    from kube.base.clock import Clock
    from kube.base.concurrency.tasks import TaskOwner
    from kube.base.concurrency.timers import Timer
    from kube.base.durations import Span
    from kube.base.logging import Logger
    from kube.base.metrics import Metrics
    from kube.bench import BenchmarkResult, BenchmarkRow
    from kube.client.cache.lister import LabelMatcher, Lister
    from kube.client.cache.store import IndexFunction
    from kube.client.classes.model import CrdOptions
    from kube.client.events import EventRecorder
    from kube.client.interface import ObjectList, Patch, Transport
    from kube.client.keys import HasMetadata
    from kube.client.kinds import Kind
    from kube.client.kubeconfig.connection import Connection
    from kube.client.typed import PatchBody, Selector, TypedClient
    from kube.client.watch import ClientWatch
    from kube.cluster.config import Configuration
    from kube.controllers.framework.interface import Gather, Keys, Listers, ManagedController
    from kube.cri.interface import RuntimeHandler
    from kube.cri.simulated.timelines import Phase
    from kube.kubelet.config import ExtraMount
    from kube.scenarios.ledger import LedgerEntry
    from kube.scenarios.measuring.collector import PodStage
    from kube.scenarios.result import (
        AutoscalerAtMaximum,
        Availability,
        AvailabilityGap,
        ControlPlaneLoss,
        DrainImpact,
        ExpectationResult,
        GapCause,
        Load,
        NodeRow,
        Outage,
        ScenarioResult,
        StepResult,
        WaitTimes,
        WorkloadResult,
    )
    from kube.scenarios.run import Progress
    from kube.scheduler.config.load import SchedulerConfiguration
    from kube.scheduler.explain import Explanation, NodeExplanation
    from kube.sdk.client import Object, Predicate, Source, Target
    from kube.sdk.reconciler import Reconcile, WatchPredicate
    from kube.shake.core.differences import Difference, DifferenceKey
    from kube.testing.blocking import BlockingContext, BlockingStream
    from kube.testing.thread import BlockingFaults, BlockingRule
    from kube.why.answer import PodAnswer, ReadLog, WhyAnswer
    from kube.why.decision import ResourceShortage, SchedulingDecision
    from kube.why.evidence import WhyFinding
    from kube.why.workloads import PodStatusGroup, WorkloadAnswer
else:
    __getattr__, __dir__ = lazy_exports(__name__)

__all__ = [
    "ActorInfo",
    "ActorInformer",
    "AutoscalerAtMaximum",
    "Availability",
    "AvailabilityGap",
    "BenchmarkResult",
    "BenchmarkRow",
    "BlockingContext",
    "BlockingFaults",
    "BlockingRule",
    "BlockingStream",
    "Cause",
    "ClientWatch",
    "Clock",
    "Configuration",
    "Connection",
    "ControlPlaneLoss",
    "CrdOptions",
    "Difference",
    "DifferenceKey",
    "DrainImpact",
    "Duration",
    "EventRecorder",
    "ExpectationResult",
    "Explanation",
    "ExtraMount",
    "FaultSelection",
    "GapCause",
    "Gather",
    "HasMetadata",
    "IndexFunction",
    "InformerHandler",
    "Keys",
    "Kind",
    "LabelMatcher",
    "LedgerEntry",
    "Lister",
    "Listers",
    "Load",
    "Logger",
    "ManagedController",
    "Metrics",
    "NodeExplanation",
    "NodeRow",
    "Object",
    "ObjectList",
    "Outage",
    "Patch",
    "PatchBody",
    "Phase",
    "PodAnswer",
    "PodStage",
    "PodStatusGroup",
    "Predicate",
    "Progress",
    "Quantity",
    "ReadLog",
    "Reconcile",
    "RequestHeader",
    "Resource",
    "ResourceShortage",
    "ResourceTable",
    "RuntimeHandler",
    "ScenarioResult",
    "SchedulerConfiguration",
    "SchedulingDecision",
    "SeededRandom",
    "Selector",
    "Source",
    "Span",
    "StepResult",
    "Target",
    "TaskOwner",
    "Time",
    "Timer",
    "Transport",
    "Tuning",
    "TypedClient",
    "WaitSynced",
    "WaitTimes",
    "WatchEvent",
    "WatchPredicate",
    "WhyAnswer",
    "WhyFinding",
    "WorkloadAnswer",
    "WorkloadResult",
]
