package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/networks"
)

// probeTimeout is how long a predecessor whose host has died delays the registration.
const probeTimeout = 2 * time.Second

// checkName keeps the copy of a store out of the routes once it has seen the original serve under the same name and id.
// Under a controller, the elected master must replace a live one.
func (r *Registrar) checkName(ctx context.Context, server string) error {
	c := r.o.Config.Broker()
	if !r.o.InheritedName || c.EnableControllerMode {
		return nil
	}
	for _, err := range r.nameTaken.Range { // an original that is silent now may only be restarting
		return err.(error)
	}
	r.ownAddrs.Store(r.o.Self.RouteAddr(), true)
	holder, err := r.holder(ctx, server)
	if err != nil {
		return err
	}
	if _, own := r.ownAddrs.Load(holder); holder == "" || own {
		return ctx.Err()
	}
	taken, proven := r.isNamesake(ctx, holder)
	if !taken {
		return ctx.Err()
	}
	err = fmt.Errorf("this store got the name %s on another host, and %s is serving under that name and id %d; "+
		"set brokerName, or stop that broker and restart this one", c.BrokerName, holder, c.BrokerId)
	if _, logged := r.nameTaken.Swap(server, err); !logged {
		r.o.Log.Error("the broker stays out of the routes under this name", "namesrv", server, "error", err)
		if proven {
			r.o.NameTaken()
		}
	}
	return err
}

// holder returns the address that a name server has for this broker's name and id, if it tells of one.
func (r *Registrar) holder(ctx context.Context, server string) (string, error) {
	req := codec.NewRequest(codec.ReqGetBrokerClusterInfo)
	req.Set(networks.ExtDirect, "true")
	answer, err := r.client.Do(ctx, server, req)
	if _, refused := errors.AsType[*client.ResponseError](err); refused {
		return "", nil
	} else if err != nil {
		return "", err
	}
	var info body.ClusterInfo
	c := r.o.Config.Broker()
	if err := body.Decode(answer.Body, &info); err != nil || info.BrokerAddrTable[c.BrokerName] == nil {
		return "", err
	}
	return info.BrokerAddrTable[c.BrokerName].BrokerAddrs[c.BrokerId], nil
}

// isNamesake reports whether another broker with this name and id answers at addr. A dead broker's address may have gone
// to any broker, including this one. If the broker refuses to say who it is, the name server is believed,
// but that is not proof enough for a new name.
func (r *Registrar) isNamesake(ctx context.Context, addr string) (taken, proven bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	answer, err := r.GroupClient().Do(ctx, addr, codec.NewRequest(codec.ReqGetBrokerConfig))
	if err != nil {
		_, refused := errors.AsType[*client.ResponseError](err)
		return refused, false
	}
	if file, err := config.Parse(string(answer.Body), addr); err == nil {
		its, c := file.Map(), r.o.Config.Broker()
		if its["brokerName"] != c.BrokerName || its["brokerId"] != strconv.FormatInt(c.BrokerId, 10) {
			return false, false
		}
	}
	info, err := r.client.RuntimeInfo(ctx, addr)
	return err != nil || info["bootTimestamp"] != strconv.FormatInt(r.o.Self.StartMillis, 10), err == nil
}
