"""The Common Expression Language, with the functions, limits and messages of Kubernetes' API server.

This package does no I/O. It compiles expressions to programs and evaluates them against JSON values. CRD
validation rules, admission policies, match conditions and device selectors all use `environment.CelEnvironment`.
"""
