"""End-to-end tests of membership and operation."""
