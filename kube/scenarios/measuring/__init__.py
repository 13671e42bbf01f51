"""Derives a run's measurements from changes to its objects. Does no I/O."""
