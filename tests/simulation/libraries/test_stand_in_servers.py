"""A framework turns a handler's exception into a response. In the test's own server, it still fails the test."""

from wsgiref.simple_server import make_server

import pytest

from tests.simulation.patches.runs import simulate
from tests.testing.test_failed_tasks import call_blocking_server, raise_error


@pytest.mark.long
def test_an_exception_that_flask_catches_fails_the_test():
    import flask

    app = flask.Flask("stand_in")
    app.get("/")(raise_error)
    with pytest.raises(KeyError, match="background"):
        simulate(lambda: call_blocking_server(make_server("", 80, app)))
