"""API warnings for valid but questionable objects, with upstream's field paths and messages.

Each module has a ``WARNINGS`` table that maps types to ``KindWarningChecks``, and ``kinds`` maps each kind to
its module. A check has the same signature as a validator, calls ``field.warn``, and expects a valid object.

The checks run on every write, so they must be fast for objects that need no warning.
"""
