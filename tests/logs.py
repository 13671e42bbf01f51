def list_problems(records):
    """Leaves out what asyncio logs when it collects the garbage of earlier tests."""
    return [
        each.getMessage()
        for each in records
        if each.name.startswith("kube")
        or each.getMessage().startswith(("Exception in callback", "Fatal error"))
    ]
