"""Operating system processes: starting and killing them, and the limits and metrics of this one."""
