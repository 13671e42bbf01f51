"""The first directory of a pod's PYTHONPATH. Any further module here would hide one of the application."""
