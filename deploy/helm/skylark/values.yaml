# Push the image of `make dist` to your registry, and name it here.
image: localhost/skylark:latest
imagePullPolicy: IfNotPresent
imagePullSecrets: []
clusterDomain: cluster.local
# Empty means the cluster's default.
storageClass: ""
# A Secret that all pods see in /etc/skylark, for certificates and for files with passwords.
secretName: ""
nodeSelector: {}
tolerations: []

# `config` takes the keys of docs/configuration.md. `configFile` names a file of the Secret, which `config` overrides.
# There are always three name servers, since each is a member of the controllers' group.
namesrv:
  storage: 1Gi
  resources: {requests: {cpu: 100m, memory: 128Mi}}
  configFile: ""
  config: {}

broker:
  replicas: 3
  storage: 100Gi
  resources: {requests: {cpu: 500m, memory: 1Gi}}
  configFile: ""
  config:
    brokerName: broker-a
    haAckRule: majority

proxy:
  replicas: 2
  resources: {requests: {cpu: 250m, memory: 256Mi}}
  configFile: ""
  config: {}
