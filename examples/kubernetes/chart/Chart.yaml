apiVersion: v2
name: azimuth
description: Highly available Redis. Each pod is a stock redis-server and its azimuth.
version: 0.1.0
kubeVersion: ">=1.29.0-0"               # native sidecars
