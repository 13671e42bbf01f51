"""The variables, types and compilation of CEL expressions in admission webhooks and policies. This package
does no I/O.

Expressions are compiled during validation, when a webhook or policy is written, and again when the API server
applies it.
"""
