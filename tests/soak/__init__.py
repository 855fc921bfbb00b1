"""A long load on more data than memory."""
