package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"skylark/bench/suite"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// awaitInSync waits until the controller at the target's address has n replicas in sync for the target's name.
func awaitInSync(ctx context.Context, t suite.Target, n int, secureDir string) error {
	var o client.Options
	if secureDir != "" {
		own, err := tls.LoadX509KeyPair(secureDir+"/admin.pem", secureDir+"/admin.key")
		if err != nil {
			return err
		}
		o.TLS = &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true}
	}
	c := client.New(o)
	defer c.Close()
	var err error
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		req := ops.BodyRequest(codec.ReqControllerGetSyncStateData, nil, []string{t.Name})
		var data body.BrokerReplicasInfo
		data, err = ops.Decode[body.BrokerReplicasInfo](c.Do(ctx, t.Addr, req))
		if info := data.ReplicasInfoTable[t.Name]; info != nil && len(info.InSyncReplicas) == n {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("%s does not get %d replicas in sync", t.Name, n), err)
}
