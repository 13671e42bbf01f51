"""Checks whether this host can run real containers, and suggests fixes if it can't.

Checks that start a test container live in the runtime packages, not here.
"""
