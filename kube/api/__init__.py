"""The objects of the API: types, the resource table, defaults, validation, printers and OpenAPI.

This package does no I/O. Objects are stored, served and watched elsewhere.
"""
