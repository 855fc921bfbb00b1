"""Random commands, whose replies are compared with those of Redis and Valkey."""
