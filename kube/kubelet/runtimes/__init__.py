"""The ``RuntimeHelper`` subclasses for containers that have files: host programs and real containers."""
