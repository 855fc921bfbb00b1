"""The qualification of a release: `./dev qualify`."""
