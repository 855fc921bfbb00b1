"""Real nodes under network partitions, pauses and crashes."""
