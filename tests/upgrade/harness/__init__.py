"""Runs releases of Probity as real processes, for `run` and `make-fixture`."""
