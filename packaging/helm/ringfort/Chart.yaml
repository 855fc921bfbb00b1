apiVersion: v2
name: ringfort
description: A sharded, leaderless key-value store that speaks the Redis protocol
type: application
version: 2.0.0 # Of the chart. The value image.tag selects the version of Ringfort.
kubeVersion: ">=1.26.0-0"
keywords: [redis, database, key-value]
