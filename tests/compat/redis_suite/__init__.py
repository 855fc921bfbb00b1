"""Runs Redis's own tests."""
