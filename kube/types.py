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
    _ORIGINS = {
        "ActorInfo": "kube.actors.runtime.introspection",
        "ActorInformer": "kube.actors.informer",
        "AutoscalerAtMaximum": "kube.scenarios.result",
        "Availability": "kube.scenarios.result",
        "AvailabilityGap": "kube.scenarios.result",
        "BenchmarkResult": "kube.bench",
        "BenchmarkRow": "kube.bench",
        "BlockingContext": "kube.testing.blocking",
        "BlockingFaults": "kube.testing.thread",
        "BlockingRule": "kube.testing.thread",
        "BlockingStream": "kube.testing.blocking",
        "Cause": "kube.base.cause",
        "ClientWatch": "kube.client.watch",
        "Clock": "kube.base.clock",
        "Configuration": "kube.cluster.config",
        "Connection": "kube.client.kubeconfig.connection",
        "ControlPlaneLoss": "kube.scenarios.result",
        "CrdOptions": "kube.client.classes.model",
        "Difference": "kube.shake.core.differences",
        "DifferenceKey": "kube.shake.core.differences",
        "DrainImpact": "kube.scenarios.result",
        "Duration": "kube.apimachinery.time",
        "EventRecorder": "kube.client.events",
        "ExpectationResult": "kube.scenarios.result",
        "Explanation": "kube.scheduler.explain",
        "ExtraMount": "kube.kubelet.config",
        "FaultSelection": "kube.apiserver.testbench.rules",
        "GapCause": "kube.scenarios.result",
        "Gather": "kube.controllers.framework.interface",
        "HasMetadata": "kube.client.keys",
        "IndexFunction": "kube.client.cache.store",
        "InformerHandler": "kube.actors.informer:Handler",
        "Keys": "kube.controllers.framework.interface",
        "Kind": "kube.client.kinds",
        "LabelMatcher": "kube.client.cache.lister",
        "Lister": "kube.client.cache.lister",
        "LedgerEntry": "kube.scenarios.ledger",
        "Listers": "kube.controllers.framework.interface",
        "Load": "kube.scenarios.result",
        "Logger": "kube.base.logging",
        "ManagedController": "kube.controllers.framework.interface",
        "Metrics": "kube.base.metrics",
        "NodeExplanation": "kube.scheduler.explain",
        "NodeRow": "kube.scenarios.result",
        "Object": "kube.sdk.client",
        "ObjectList": "kube.client.interface",
        "Outage": "kube.scenarios.result",
        "Patch": "kube.client.interface",
        "PatchBody": "kube.client.typed",
        "Phase": "kube.cri.simulated.timelines",
        "PodAnswer": "kube.why.answer",
        "PodStage": "kube.scenarios.measuring.collector",
        "PodStatusGroup": "kube.why.workloads",
        "Predicate": "kube.sdk.client",
        "Progress": "kube.scenarios.run",
        "Quantity": "kube.apimachinery.quantity",
        "ReadLog": "kube.why.answer",
        "Reconcile": "kube.sdk.reconciler",
        "RequestHeader": "kube.apiserver.authentication.request_header",
        "Resource": "kube.api.resources.record",
        "ResourceShortage": "kube.why.decision",
        "ResourceTable": "kube.api.resources.table",
        "RuntimeHandler": "kube.cri.interface",
        "ScenarioResult": "kube.scenarios.result",
        "SchedulerConfiguration": "kube.scheduler.config.load",
        "SchedulingDecision": "kube.why.decision",
        "SeededRandom": "kube.base.chance",
        "Selector": "kube.client.typed",
        "Source": "kube.sdk.client",
        "Span": "kube.base.durations",
        "StepResult": "kube.scenarios.result",
        "Target": "kube.sdk.client",
        "TaskOwner": "kube.base.concurrency.tasks",
        "Time": "kube.apimachinery.time",
        "Timer": "kube.base.concurrency.timers",
        "Transport": "kube.client.interface",
        "Tuning": "kube.apiserver.tuning",
        "TypedClient": "kube.client.typed",
        "WaitSynced": "kube.actors.controller_manager",
        "WaitTimes": "kube.scenarios.result",
        "WatchEvent": "kube.apimachinery.watch",
        "WatchPredicate": "kube.sdk.reconciler",
        "WhyAnswer": "kube.why.answer",
        "WhyFinding": "kube.why.evidence",
        "WorkloadAnswer": "kube.why.workloads",
        "WorkloadResult": "kube.scenarios.result",
    }
    __getattr__, __dir__ = lazy_exports(__name__, _ORIGINS)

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
