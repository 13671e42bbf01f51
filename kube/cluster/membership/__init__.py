"""How a control plane joins its store, and what it does after its own restart or the end of another one."""
