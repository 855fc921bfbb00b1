"""A hundred real nodes under load."""
