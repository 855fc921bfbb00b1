apiVersion: v2
name: ringfort
description: A sharded, leaderless key-value store that speaks the Redis protocol
type: application
version: 2.1.0
appVersion: 2.1.0
kubeVersion: ">=1.26.0-0"
keywords: [redis, database, key-value]
