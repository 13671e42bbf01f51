"""Advice about the host's paths, for every kind of node."""


def explain_missing_host_path(path: str, error: Exception) -> str:
    return (
        f"the hostPath {path} is a path of this machine, and can't be created ({str(error).strip()}): "
        "create it with sudo and make yourself its owner, choose a path that you can write, "
        "or use a PVC of the default StorageClass"
    )
