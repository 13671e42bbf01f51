"""Measures a run from the changes of its objects. Pure."""
