"""The regression gate on the cost of a request."""
