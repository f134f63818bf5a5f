package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skylark/client"
)

// An address does not identify a broker, so a slave asks for the name behind it for every connection to the HA port.

// masterSettings returns nil if the master does not tell. It leaves time to connect all the same. While the name
// servers list no master it asks the last one, whose HA port the slave goes on dialling.
//
// It fails if the broker there is of another group. That has inherited the address, as containers do, and its log and
// tables must not replace this group's.
func (node *Node) masterSettings(ctx context.Context, c *client.Client) (map[string]string, error) {
	node.mu.Lock()
	addr := node.lastMasterAddr
	node.mu.Unlock()
	if addr == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	its, err := settingsOf(ctx, c, addr)
	// Only Skylark has haAckRule. Its replicas share no state if they differ in the cluster's name.
	if its["brokerName"] != "" && !node.isOfGroup(its, its["haAckRule"] == "" || !node.o.State.HasImage()) {
		err = fmt.Errorf("%w: %s is %q of the cluster %q", client.ErrOtherBroker, addr, its["brokerName"],
			its["brokerClusterName"])
	}
	if errors.Is(err, client.ErrOtherBroker) {
		node.link.forgetMaster()
		return nil, err
	}
	return its, nil
}

// isOfGroup reports whether a broker with these settings is a replica of this group.
func (node *Node) isOfGroup(its map[string]string, anyCluster bool) bool {
	own := node.o.Config.Broker()
	return its["brokerName"] == own.BrokerName && (anyCluster || its["brokerClusterName"] == own.BrokerClusterName)
}

// refuseLateStranger is for a slave that has connected although its question got no answer. A broker may have begun to
// listen in between, and with fixed roles no handshake tells whose master it is.
func (node *Node) refuseLateStranger(ctx context.Context) error {
	// The shared client would only repeat its last failure to connect.
	fresh := client.New(client.Options{Dialer: node.o.Net.Dialer, Log: node.o.Log, Credentials: node.o.Access.Credentials()})
	defer fresh.Close()
	_, err := node.masterSettings(ctx, fresh.For(node.o.Config.Broker().BrokerName))
	return err
}
