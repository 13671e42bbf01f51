"""The patch formats: JSON patch, JSON merge patch and strategic merge patch.

The patch functions work on decoded JSON and never modify their inputs. They limit the work that a patch can
cause, but the caller must limit the size of the result.
"""
