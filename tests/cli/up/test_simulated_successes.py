"""The warnings of ``kube up`` about pods whose command was not run."""

from kube.base.recent_output import SIMULATED_SUCCESS_LISTENERS
from kube.cli.up.simulated_successes import report_simulated_successes


def test_only_the_last_warning_says_that_further_pods_are_not_named(caplog):
    with report_simulated_successes():
        for number in range(30):
            SIMULATED_SUCCESS_LISTENERS[-1](f"job/backup-{number}")
    assert ["Further such pods" in each for each in caplog.messages] == [False] * 19 + [True]
