"""``kube kind``, and the program that it puts in the place of kind."""
