import sys
from pathlib import Path

import pytest

from kube.scheduler.plugins.default_preemption import DefaultPreemption

sys.path.append(str(Path(__file__).parent))


@pytest.fixture(autouse=True)
def preemption_twin(monkeypatch):
    """Each cached result of preemption that is about to be reused must equal a newly computed one."""
    get_cache, select = DefaultPreemption._get_candidate_cache, DefaultPreemption._select_victims_on_node

    def get_checked_cache(plugin, trial):
        known = get_cache(plugin, trial)
        for row, (version, answer) in known.answers.items():
            if version == trial.cache.columns.versions[row]:
                assert answer == select(plugin, trial, row)
        return known

    monkeypatch.setattr(DefaultPreemption, "_get_candidate_cache", get_checked_cache)
