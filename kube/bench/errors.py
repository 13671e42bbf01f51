class BenchmarkError(Exception):
    """Raised if a benchmark can't run, or if its run is invalid. The message gives the reason."""


class NotReadyError(BenchmarkError):
    """A wait timed out. ``reference``, such as ``pod/web``, names the object that ``kube why`` should explain."""

    def __init__(self, message: str, namespace: str = "", reference: str = "") -> None:
        super().__init__(message)
        self.namespace = namespace
        self.reference = reference
