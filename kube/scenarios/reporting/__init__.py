"""Formats a result as a verdict, a terminal summary and an HTML report. Does no I/O."""
