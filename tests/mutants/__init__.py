"""Applies the patches of mutants."""
