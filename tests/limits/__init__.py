"""Each command at its limits."""
