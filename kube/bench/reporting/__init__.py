"""The results of all benchmarks, and their tables and pages."""
