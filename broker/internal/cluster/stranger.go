package cluster

import (
	"context"
	"fmt"
	"time"

	"skylark/client"
)

// An address does not identify a broker, so a slave asks for the name behind it for every connection to the HA port.

// masterSettings returns nil if the master does not tell. It leaves time to connect all the same. While the name
// servers list no master it asks the last one, whose HA port the slave goes on dialling.
func (node *Node) masterSettings(ctx context.Context, c *client.Client) map[string]string {
	node.mu.Lock()
	addr := node.lastMasterAddr
	node.mu.Unlock()
	if addr == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	settings, _ := settingsOf(ctx, c, addr)
	return settings
}

// refuseStranger fails if the broker at the master's address has told another name than this slave's. It has inherited the
// address, as containers do, and its log and tables must not replace the group's.
//
// The replicas of a group may differ in the cluster's name, but Skylark's then share no state. So that name counts only
// between a replica that has such state and a Skylark broker, which has haAckRule among its settings.
func (node *Node) refuseStranger(its map[string]string) error {
	own, name, cluster := node.o.Config.Broker(), its["brokerName"], its["brokerClusterName"]
	otherCluster := cluster != own.BrokerClusterName && its["haAckRule"] != "" && node.o.State.HasImage()
	if name == "" || name == own.BrokerName && !otherCluster {
		return nil
	}
	node.link.forgetMaster()
	return fmt.Errorf("broker: the master's address belongs to %q of the cluster %q now", name, cluster)
}

// refuseLateStranger is for a slave that has connected although its question got no answer. A broker may have begun to
// listen in between, and with fixed roles no handshake tells whose master it is.
func (node *Node) refuseLateStranger(ctx context.Context) error {
	// The shared client would only repeat its last failure to connect.
	fresh := client.New(client.Options{Dialer: node.o.Net.Dialer, Log: node.o.Log, Credentials: node.o.Access.Credentials()})
	defer fresh.Close()
	return node.refuseStranger(node.masterSettings(ctx, fresh))
}
