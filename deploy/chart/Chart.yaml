apiVersion: v2
name: spacegrid
description: An in-memory data grid for space-based architecture
# Both versions are that of the program.
version: 0.8.0-dev
appVersion: 0.8.0-dev
kubeVersion: ">=1.27.0-0"
