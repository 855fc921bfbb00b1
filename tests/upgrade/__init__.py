"""Tests of upgrades and downgrades."""
