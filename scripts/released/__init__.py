"""Runs the tests, examples and templates of a release against today's code."""
