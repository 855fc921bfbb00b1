"""The tests. docs/internals/testing.md describes each kind."""
