package migratetool

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

const callTimeout = time.Minute

// export asks for the tables as a slave does. Unlike mqadmin's rocksDBConfigToJson, that works with every release and with
// configManagerVersion=v2.
func (c *command) export() error {
	set, _, err := c.load()
	switch {
	case err != nil:
		return err
	case !slices.ContainsFunc(set.JavaState(vfs.OS), func(s config.JavaState) bool {
		return s.Key == "storeType" || s.Key == "configManagerVersion"
	}):
		return fmt.Errorf("%s has no tables in RocksDB, so there is nothing to export", set.Store().StorePathRootDir)
	}
	o := client.Options{CallTimeout: callTimeout}
	if o.Credentials, o.TLS, err = c.security.Load(); err != nil {
		return err
	}
	conn := client.New(o)
	defer conn.Close()
	addr := cmp.Or(c.addr, localAddr(set.Server()))
	if err := checkSameBroker(conn, addr, set); err != nil {
		return err
	}
	var offsets body.ConsumerOffsetSerializeWrapper
	tables := []struct {
		code  int
		file  string
		value any
	}{
		{codec.ReqGetAllConsumerOffset, offsetsFile(set), &offsets},
		{codec.ReqGetAllSubscriptionGroupConfig, tablelog.GroupsFile, &body.SubscriptionGroupWrapper{}},
		{codec.ReqGetAllTopicConfig, tablelog.TopicsFile, &body.TopicConfigSerializeWrapper{}},
	}
	for _, t := range tables {
		answer, err := conn.Do(context.Background(), addr, codec.NewRequest(t.code))
		if err == nil {
			err = body.Decode(answer.Body, t.value)
		}
		if err != nil {
			return fmt.Errorf("%s from %s: %w", t.file, addr, err)
		}
	}
	offsets = *tablelog.WrapOffsets(tablelog.OffsetsOf(&offsets), set.Store().EnableLmq)
	var files []string
	for _, t := range tables {
		name := path.Join(set.Store().StorePathRootDir, "config", t.file)
		if err := persist.Save(vfs.OS, name, t.value); err != nil {
			return err
		}
		if files = append(files, name); !c.json {
			fmt.Fprintln(c.stdout, "wrote", name)
		}
	}
	if missing := set.Store().EnableLmq && set.Broker().ConfigManagerVersion != "v1"; c.json {
		return termjson.NewEncoder(c.stdout).Encode(map[string]any{"files": files, "lightQueueOffsetsMissing": missing})
	} else if missing {
		fmt.Fprintln(c.stdout, "The offsets of light queues are missing: with configManagerVersion=v2 Java does not list them.")
	}
	return nil
}

func localAddr(server *config.NettyServerConfig) string {
	host := server.BindAddress
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, strconv.Itoa(server.ListenPort))
}

// checkSameBroker keeps the tables of another broker out of the store.
func checkSameBroker(conn *client.Client, addr string, set *config.Set) error {
	answer, err := conn.Do(context.Background(), addr, codec.NewRequest(codec.ReqGetBrokerConfig))
	if err != nil {
		return fmt.Errorf("the Java broker must be running: %w", err)
	}
	lines := strings.Split(string(answer.Body), "\n")
	for _, key := range []string{"brokerClusterName", "brokerName", "listenPort"} {
		if want, _ := set.Lookup(key); set.Given(key) && !slices.Contains(lines, key+"="+want) {
			return fmt.Errorf("%s is another broker: its %s is not %s", addr, key, want)
		}
	}
	return nil
}
