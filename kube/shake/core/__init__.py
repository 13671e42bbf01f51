"""Plans trials from recorded runs, evaluates their results, and formats the report. Does no I/O.

The approach follows Sieve (Sun et al., "Automatic Reliability Testing for Cluster Management Controllers",
OSDI 2022).
"""
