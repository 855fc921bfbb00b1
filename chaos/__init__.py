"""The chaos tool: runs real nodes under network partitions, pauses and crashes. See README.md."""
