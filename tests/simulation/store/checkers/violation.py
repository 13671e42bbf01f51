class ViolationError(AssertionError):
    """An invariant was violated. ``promise`` names it, and ``detail`` says where and how."""

    def __init__(self, promise: str, detail: str) -> None:
        super().__init__(f"{promise}: {detail}")
        self.promise = promise
        self.detail = detail
