"""The simulated container runtime. Pod annotations define how its containers behave."""
