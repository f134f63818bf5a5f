package javaoracle

import (
	"cmp"
	"context"
	"encoding/json"
	"path/filepath"

	"skylark/internal/testkit/launch"
)

// StartProxy starts the proxy for the 5.x gRPC clients in cluster mode, before the brokers that the name server knows, and
// waits until it listens. It also takes remotingPort. It makes its heartbeat topic at its start: the brokers have to be
// registered.
func (s Server) StartProxy(ctx context.Context, cluster string, grpcPort, remotingPort int) (*launch.Process, error) {
	lib, err := ProxyJars(ctx, s.CacheDir, cmp.Or(s.Version, Version55))
	if err != nil {
		return nil, err
	}
	conf, err := json.Marshal(map[string]any{"rocketMQClusterName": cluster, "proxyMode": "cluster",
		"namesrvAddr": s.Namesrv, "grpcServerPort": grpcPort, "remotingListenPort": remotingPort,
		"localServeAddr": s.bind(), "grpcThreadPoolNums": 4, "metricCollectorMode": "off"})
	if err != nil {
		return nil, err
	}
	confFile, err := s.writeConf("rmq-proxy.json", conf)
	if err != nil {
		return nil, err
	}
	args := []string{"-Xms384m", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:MaxDirectMemorySize=512m",
		"-Duser.home=" + filepath.Join(s.Dir, "home"), "-Drocketmq.home.dir=" + s.Dir,
		"-Dio.netty.tryReflectionSetAccessible=true"}
	args = append(append(args, moduleFlags...), "-cp", filepath.Join(s.Dir, "conf")+":"+lib+"/*",
		"org.apache.rocketmq.proxy.ProxyStartup", "-pc", confFile, "-pm", "cluster", "-n", s.Namesrv)
	return s.run(ctx, "proxy", grpcPort, args)
}
