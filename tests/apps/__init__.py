"""Tests with unmodified applications."""
