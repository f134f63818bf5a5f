package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// isOlderMember reports whether err, the answer of addr to one of Skylark's own requests, comes from a replica of this group
// that runs RocketMQ or an earlier release. The refusal alone does not prove that, since any server may have inherited a
// member's address. A slave that took such a server for its master would give up its replicated state.
func (node *Node) isOlderMember(ctx context.Context, addr string, err error) bool {
	if !insight.IsUnsupported(err) && !node.refusedByJava(ctx, addr, err) {
		return false
	}
	// Access control may hide the settings, and RocketMQ's replicas may differ in the cluster's name. Either is accepted
	// if this replica has no state to give up, or copies that broker's log.
	lenient := !node.o.State.HasImage() || addr == node.master() && node.Linked()
	its, err := settingsOf(ctx, node.o.Registrar.GroupClient(), addr)
	if refused, ok := errors.AsType[*client.ResponseError](err); ok {
		return lenient && refused.Code != codec.RespRequestCodeNotSupported
	}
	return node.isOfGroup(its, lenient)
}

// refusedByJava reports whether err, which came from addr, is a Java master's denial of a request that it does not know.
func (node *Node) refusedByJava(ctx context.Context, addr string, err error) bool {
	var refused *client.ResponseError
	if !errors.As(err, &refused) || refused.Remark == ErrNotMaster.Error() {
		return false
	}
	info, err := node.o.Registrar.GroupClient().RuntimeInfo(ctx, addr)
	return err == nil && info[forwardedKey] == ""
}

// settingsOf returns the settings that are in force at addr. Earlier releases list a value that waits for a restart instead.
func settingsOf(ctx context.Context, c *client.Client, addr string) (map[string]string, error) {
	req := codec.NewRequest(codec.ReqGetBrokerConfig)
	req.Set(insight.FieldDepartures, "true")
	answer, err := c.Do(ctx, addr, req)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{}
	for line := range strings.Lines(string(answer.Body)) { // the values are not escaped
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		settings[key] = value
	}
	var d insight.Departures
	if json.Unmarshal([]byte(answer.Get(insight.FieldDepartures)), &d) == nil {
		maps.Copy(settings, d.InForce)
	}
	return settings, nil
}
