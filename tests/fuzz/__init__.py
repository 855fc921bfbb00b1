"""The seeds and the runner of the fuzzers."""
