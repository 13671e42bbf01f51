from types import SimpleNamespace

from kube.testing import shaking


def test_progress_is_shown_at_most_every_ten_seconds(monkeypatch, capsys):
    now = 0
    monkeypatch.setattr(shaking, "perf_counter", lambda: now)
    show = shaking._build_progress_printer(SimpleNamespace(describe_progress=lambda: "half is done"))
    while now < 25:
        now += 1
        show()
    assert capsys.readouterr().err == "After 10 s, half is done.\nAfter 20 s, half is done.\n"
