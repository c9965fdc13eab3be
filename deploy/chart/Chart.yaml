apiVersion: v2
name: spacegrid
description: An in-memory data grid for space-based architecture
# Both versions are that of the program.
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
