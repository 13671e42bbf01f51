"""Defaults of FlowSchemas and PriorityLevelConfigurations.

Source of the semantics: pkg/apis/flowcontrol/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.flowcontrol_v1 import FlowSchema, PriorityLevelConfiguration

_QUEUING: Final = make_field_defaulter(queues=64, hand_size=8, queue_length_limit=50)

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        FlowSchema: make_field_defaulter(spec=make_field_defaulter(matching_precedence=1000)),
        PriorityLevelConfiguration: make_field_defaulter(
            spec=make_field_defaulter(
                exempt=make_field_defaulter(nominal_concurrency_shares=0, lendable_percent=0),
                limited=make_field_defaulter(
                    nominal_concurrency_shares=30,
                    lendable_percent=0,
                    limit_response=make_field_defaulter(queuing=_QUEUING),
                ),
            )
        ),
    }
)
