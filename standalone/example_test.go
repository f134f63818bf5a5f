package standalone_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"skylark/client"
	"skylark/config"
	"skylark/reactor/gnet"
	"skylark/standalone"
)

func ExampleStart() {
	dir, err := os.MkdirTemp("", "skylark")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	namesrv, broker := config.NewNamesrvSet(), config.NewBrokerSet()
	namesrv.Namesrv().KvConfigPath = dir + "/kvConfig.json"
	broker.Store().StorePathRootDir, broker.Store().MappedFileSizeCommitLog = dir+"/store", 16<<20
	broker.Broker().BrokerName, broker.Broker().BrokerIP1 = "broker-a", "127.0.0.1"

	ctx, anyPort := context.Background(), []string{"127.0.0.1:0"}
	sys, err := standalone.Start(standalone.Options{Namesrv: namesrv, Broker: broker, NamesrvListen: anyPort,
		BrokerListen: anyPort, NewEngine: gnet.New, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer sys.Close(ctx)

	c := client.New(client.Options{})
	defer c.Close()
	cluster, err := client.NewNameServers(c, []string{sys.NamesrvAddr()}).ClusterInfo(ctx)
	if err != nil {
		panic(err)
	}
	for name := range client.Masters(cluster) {
		fmt.Println(name)
	}
	// Output: broker-a
}
