"""Comparisons with Redis and Valkey."""
