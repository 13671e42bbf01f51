"""The simulated runtime, whose containers are scripted by pod annotations."""
