apiVersion: v2
name: metrix
description: The control plane and the search service of metrix, which trains embedding networks on many workers
type: application
version: 0.0.0 # that of the program takes its place in the archive
kubeVersion: ">=1.30.0-0"
