"""The report at ``/debug/control-plane``. Nothing here runs or is imported until a client asks for it."""
