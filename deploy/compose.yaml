# Three name servers with controllers, one broker with three replicas, and a proxy. See docs/manual/install.md.
name: skylark

x-server: &server
  image: ${SKYLARK_IMAGE:-localhost/skylark:latest}
  restart: unless-stopped
  stop_grace_period: 2m
  read_only: true
  cap_drop: [ALL]
  ulimits: {nofile: 131072}
  healthcheck:
    test: [CMD, skylark, doctor, --probe, "http://127.0.0.1:8082/readyz"]
    interval: 5s
    start_period: 1m

x-settings:
  - &names namesrvAddr=namesrv-0:9876;namesrv-1:9876;namesrv-2:9876
  - &peers controllerDLegerPeers=n0-namesrv-0:9878;n1-namesrv-1:9878;n2-namesrv-2:9878
  - &controllers controllerAddr=namesrv-0:9878;namesrv-1:9878;namesrv-2:9878
  - &http httpListenAddr=:8082
  # Clients on the host come in on this port, and get the ports that the brokers publish.
  - &outside networkPorts=outside=9877

services:
  namesrv-0:
    <<: *server
    volumes: ["namesrv-0:/data"]
    ports: ["127.0.0.1:9876:9877"]
    command: [namesrv, controllerDLegerSelfId=n0, *peers, *http, *outside, enableControllerInNamesrv=true,
      controllerDLegerGroup=main, controllerStorePath=/data/controller]
  namesrv-1:
    <<: *server
    volumes: ["namesrv-1:/data"]
    ports: ["127.0.0.1:9886:9877"]
    command: [namesrv, controllerDLegerSelfId=n1, *peers, *http, *outside, enableControllerInNamesrv=true,
      controllerDLegerGroup=main, controllerStorePath=/data/controller]
  namesrv-2:
    <<: *server
    volumes: ["namesrv-2:/data"]
    ports: ["127.0.0.1:9896:9877"]
    command: [namesrv, controllerDLegerSelfId=n2, *peers, *http, *outside, enableControllerInNamesrv=true,
      controllerDLegerGroup=main, controllerStorePath=/data/controller]
  broker-0:
    <<: *server
    volumes: ["broker-0:/data"]
    ports: ["127.0.0.1:10911:10911", "127.0.0.1:10909:10909"]
    command: [broker, brokerIP1=broker-0, *names, *controllers, *http, brokerName=broker-a,
      enableControllerMode=true, haAckRule=majority, totalReplicas=3, "networkAddrs=outside=127.0.0.1:10911"]
  broker-1:
    <<: *server
    volumes: ["broker-1:/data"]
    ports: ["127.0.0.1:10921:10911", "127.0.0.1:10919:10909"]
    command: [broker, brokerIP1=broker-1, *names, *controllers, *http, brokerName=broker-a,
      enableControllerMode=true, haAckRule=majority, totalReplicas=3, "networkAddrs=outside=127.0.0.1:10921"]
  broker-2:
    <<: *server
    volumes: ["broker-2:/data"]
    ports: ["127.0.0.1:10931:10911", "127.0.0.1:10929:10909"]
    command: [broker, brokerIP1=broker-2, *names, *controllers, *http, brokerName=broker-a,
      enableControllerMode=true, haAckRule=majority, totalReplicas=3, "networkAddrs=outside=127.0.0.1:10931"]
  proxy:
    <<: *server
    # Remoting, gRPC and the console. Without access control, keep them on loopback.
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8081:8081", "127.0.0.1:8082:8082"]
    command: [proxy, *names, *http, remotingAccessAddr=127.0.0.1, consoleAllowRemote=true]

volumes: {namesrv-0: {}, namesrv-1: {}, namesrv-2: {}, broker-0: {}, broker-1: {}, broker-2: {}}
