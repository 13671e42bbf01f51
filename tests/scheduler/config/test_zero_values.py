"""Go writes the unset fields of a configuration as zero values, unless they are pointers."""

import pytest

from kube.apimachinery.config_files import ConfigurationError
from kube.scheduler.config.load import load_scheduler_config


def test_zero_values_get_their_defaults():
    durations = dict.fromkeys(("leaseDuration", "renewDeadline", "retryPeriod"), "0s")
    names = dict.fromkeys(("resourceLock", "resourceName", "resourceNamespace"), "")
    spread = {"name": "PodTopologySpread", "args": {"defaultingType": ""}}
    found = load_scheduler_config(
        {
            "leaderElection": {"leaderElect": None, **durations, **names},
            "profiles": [{"pluginConfig": [spread]}],
        }
    )
    assert found.written.leader_election == load_scheduler_config(None).written.leader_election
    assert found.profiles[0].args["PodTopologySpread"].defaulting_type == "System"


def test_the_zero_of_a_pointer_is_a_setting():
    with pytest.raises(ConfigurationError, match="parallelism"):
        load_scheduler_config({"parallelism": 0})
