apiVersion: v2
name: ringfort
description: A sharded, leaderless key-value store that speaks the Redis protocol
type: application
version: 3.0.0
appVersion: 3.0.0
kubeVersion: ">=1.26.0-0"
keywords: [redis, database, key-value]
