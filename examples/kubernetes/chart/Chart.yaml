apiVersion: v2
name: azimuth
description: Highly available Redis or Valkey. Each pod is a stock server and its azimuth.
version: 0.7.0                          # both versions are azimuth's, from CMakeLists.txt
appVersion: "0.7.0"
kubeVersion: ">=1.29.0-0"               # native sidecars
