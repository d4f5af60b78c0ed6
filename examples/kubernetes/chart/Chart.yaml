apiVersion: v2
name: azimuth
description: Highly available Redis or Valkey. Each pod is a stock server and its azimuth.
version: 0.3.0
kubeVersion: ">=1.29.0-0"               # native sidecars
