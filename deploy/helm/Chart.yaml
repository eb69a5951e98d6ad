apiVersion: v2
name: draft
description: The Draft platform. Blueprint, Catalyst, Fuse, Draco, Drasi and the console, with TLS.
type: application
version: 0.10.1
appVersion: 0.10.1
kubeVersion: ">=1.25.0-0"
