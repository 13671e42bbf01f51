"""The types that appear in public signatures but that programs rarely import: type aliases, results, settings
and opaque handles. Import them for type annotations.

This module only exports names. The types are defined in the packages that use them.
"""

lazy from kube.actors.controller_manager import WaitSynced
lazy from kube.actors.informer import ActorInformer
lazy from kube.actors.informer import Handler as InformerHandler
lazy from kube.actors.runtime.introspection import ActorInfo
lazy from kube.api.resources.record import Resource
lazy from kube.api.resources.table import ResourceTable
lazy from kube.apimachinery.quantity import Quantity
lazy from kube.apimachinery.time import Duration, Time
lazy from kube.apimachinery.watch import WatchEvent
lazy from kube.apiserver.authentication.request_header import RequestHeader
lazy from kube.apiserver.testbench.rules import FaultSelection
lazy from kube.apiserver.tuning import Tuning
lazy from kube.base.cause import Cause
lazy from kube.base.chance import SeededRandom
lazy from kube.base.clock import Clock
lazy from kube.base.concurrency.tasks import TaskOwner
lazy from kube.base.concurrency.timers import Timer
lazy from kube.base.durations import Span
lazy from kube.base.logging import Logger
lazy from kube.base.metrics import Metrics
lazy from kube.bench import BenchmarkResult, BenchmarkRow
lazy from kube.client.cache.lister import LabelMatcher, Lister
lazy from kube.client.cache.store import IndexFunction
lazy from kube.client.classes.model import CrdOptions
lazy from kube.client.events import EventRecorder
lazy from kube.client.interface import ObjectList, Patch, Transport
lazy from kube.client.keys import HasMetadata
lazy from kube.client.kinds import Kind
lazy from kube.client.kubeconfig.connection import Connection
lazy from kube.client.typed import PatchBody, Selector, TypedClient
lazy from kube.client.watch import ClientWatch
lazy from kube.cluster.config import Configuration
lazy from kube.controllers.framework.interface import Gather, Keys, Listers, ManagedController
lazy from kube.cri.interface import RuntimeHandler
lazy from kube.cri.simulated.timelines import Phase
lazy from kube.kubelet.config import ExtraMount
lazy from kube.scenarios.ledger import LedgerEntry
lazy from kube.scenarios.measuring.collector import PodStage
lazy from kube.scenarios.result import (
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
lazy from kube.scenarios.run import Progress
lazy from kube.scheduler.config.load import SchedulerConfiguration
lazy from kube.scheduler.explain import Explanation, NodeExplanation
lazy from kube.sdk.client import Object, Predicate, Source, Target
lazy from kube.sdk.reconciler import Reconcile, WatchPredicate
lazy from kube.shake.core.differences import Difference, DifferenceKey
lazy from kube.testing.blocking import BlockingContext, BlockingStream
lazy from kube.testing.thread import BlockingFaults, BlockingRule
lazy from kube.why.answer import PodAnswer, ReadLog, WhyAnswer
lazy from kube.why.decision import ResourceShortage, SchedulingDecision
lazy from kube.why.evidence import WhyFinding
lazy from kube.why.workloads import PodStatusGroup, WorkloadAnswer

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
