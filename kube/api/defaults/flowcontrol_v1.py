"""Defaults of FlowSchemas and PriorityLevelConfigurations.

Source of the semantics: pkg/apis/flowcontrol/v1/defaults.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, field_defaults
from kube.api.types.flowcontrol_v1 import FlowSchema, PriorityLevelConfiguration

_QUEUING: Final = field_defaults(queues=64, hand_size=8, queue_length_limit=50)

DEFAULTS: Final[Mapping[type, Default]] = {
    FlowSchema: field_defaults(spec=field_defaults(matching_precedence=1000)),
    PriorityLevelConfiguration: field_defaults(
        spec=field_defaults(
            exempt=field_defaults(nominal_concurrency_shares=0, lendable_percent=0),
            limited=field_defaults(
                nominal_concurrency_shares=30,
                lendable_percent=0,
                limit_response=field_defaults(queuing=_QUEUING),
            ),
        )
    ),
}
