"""Accidents, and recoveries by the manual."""
