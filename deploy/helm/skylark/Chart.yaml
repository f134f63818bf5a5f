apiVersion: v2
name: skylark
description: Three name servers with controllers, a broker with three replicas, and proxies
version: 0.1.0
kubeVersion: ">=1.28.0-0" # for the label apps.kubernetes.io/pod-index
