package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
)

const (
	memberCallTimeout  = 3 * time.Second
	memberPollInterval = 200 * time.Millisecond
	// silentLearnerPolls is how long a new member may be silent before it is taken for one that has not been started.
	silentLearnerPolls = 15
	// activeVoterPolls is how long a new member must be an active voter. It exceeds the second for which a leader still
	// reports the previous holder of the id as active.
	activeVoterPolls   = 8
	maxControllerAddrs = 32
)

// Controllers is a client of a group of controllers.
type Controllers struct {
	Client *client.Client
	// Addrs grows by the members that the controllers name.
	Addrs []string
}

// MemberChange adds, removes or replaces a controller. A replacement keeps the id and the address unless they are given.
type MemberChange struct {
	Verb, ID, NewID, Addr string
	Wait                  time.Duration
}

// FindController returns the member with an id, or nil.
func FindController(group *body.ControllerMembers, id string) *body.ControllerMember {
	if i := slices.IndexFunc(group.Members, func(m body.ControllerMember) bool { return m.ID == id }); i >= 0 {
		return &group.Members[i]
	}
	return nil
}

func (c *Controllers) call(ctx context.Context, addr string, change *body.ControllerMemberChange) (
	*body.ControllerMembers, error) {
	ctx, cancel := context.WithTimeout(ctx, memberCallTimeout)
	defer cancel()
	answer, err := c.Client.Do(ctx, addr, BodyRequest(codec.ReqControllerMembers, nil, change))
	if err != nil {
		return nil, errorf("%s: %w", addr, err)
	}
	group := new(body.ControllerMembers)
	return group, body.Decode(answer.Body, group)
}

// findLeader tries the controllers until ask returns the leader's address. The next search begins with the one that knew it.
func (c *Controllers) findLeader(ask func(addr string) (leader string, err error)) (string, error) {
	errs := []error{errors.New("no leading controller answers")}
	for i := 0; i < min(len(c.Addrs), maxControllerAddrs); i++ {
		leader, err := ask(c.Addrs[i])
		if leader != "" && err == nil {
			c.Addrs[0], c.Addrs[i] = c.Addrs[i], c.Addrs[0]
			return leader, nil
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}

// replicas returns the replicas of a broker name, or nil. It uses only requests that Java's controllers serve too.
func (c *Controllers) replicas(ctx context.Context, broker string, sign func(*codec.Command) *codec.Command,
) (*body.ReplicasInfo, error) {
	var data body.BrokerReplicasInfo
	call := func(addr string, req *codec.Command) (*codec.Command, error) {
		return c.Client.Do(ctx, addr, sign(req))
	}
	_, err := c.findLeader(func(addr string) (string, error) {
		meta, err := protocol.FindLeader(call, addr)
		if err != nil {
			return "", nil
		}
		req := BodyRequest(codec.ReqControllerGetSyncStateData, nil, []string{broker})
		data, err = Decode[body.BrokerReplicasInfo](call(meta.ControllerLeaderAddress, req))
		return meta.ControllerLeaderAddress, err
	})
	return data.ReplicasInfoTable[broker], err
}

// master returns the address of a broker name's master.
func (c *Controllers) master(ctx context.Context, broker string) (string, error) {
	info, err := c.replicas(ctx, broker, (*codec.Command).Clone) // the client signs
	if err == nil && info != nil && info.MasterAddress != "" {
		return info.MasterAddress, nil
	}
	return "", errors.Join(errorf("admin: no controller knows a master of %s", broker), err)
}

// Members returns the leader's view of the group. Without a leader it returns an error and the view of the controller
// that has applied the most, if one answered.
func (c *Controllers) Members(ctx context.Context) (best *body.ControllerMembers, leader string, err error) {
	leader, err = c.findLeader(func(addr string) (string, error) {
		group, err := c.call(ctx, addr, &body.ControllerMemberChange{})
		if err != nil {
			return "", err
		}
		for _, m := range group.Members {
			if m.Address != "" && !slices.Contains(c.Addrs, m.Address) {
				c.Addrs = append(c.Addrs, m.Address)
			}
		}
		if group.Leader == group.Self {
			best = group
			return addr, nil
		}
		if best == nil || group.AppliedIndex > best.AppliedIndex {
			best = group
		}
		return "", errorf("%s: %s has applied %d entries", addr, group.Self, group.AppliedIndex)
	})
	return best, leader, err
}

// plan turns the command into a change of the present members.
func (c MemberChange) plan(group *body.ControllerMembers) (*body.ControllerMemberChange, error) {
	old := FindController(group, c.ID)
	switch {
	case c.Verb == "add":
		return &body.ControllerMemberChange{Add: c.ID, Address: c.Addr}, nil
	case old == nil:
		return nil, errorf("%s is not a member of the group %s", c.ID, group.Group)
	case c.Verb == "remove":
		return &body.ControllerMemberChange{Remove: c.ID}, nil
	}
	return &body.ControllerMemberChange{Remove: c.ID, Add: cmp.Or(c.NewID, c.ID), Address: cmp.Or(c.Addr, old.Address)}, nil
}

// inForce reports whether the members show a change. A replacement with the same id and address needs no request: the
// leader makes it when an empty controller answers there.
func inForce(group *body.ControllerMembers, change *body.ControllerMemberChange) bool {
	added := FindController(group, change.Add)
	return (change.Add == "" || added != nil && added.Address == change.Address) &&
		(change.Remove == change.Add || FindController(group, change.Remove) == nil)
}

// Change repeats the request until a leader shows its result, then waits until a new member that runs is a voter.
// changed is false if the members' ids and addresses were as wanted from the start.
func (c *Controllers) Change(ctx context.Context, want MemberChange) (_ *body.ControllerMembers, changed bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, want.Wait)
	defer cancel()
	var change *body.ControllerMemberChange
	var cause error
	for silent, voting := 0, 0; ; {
		group, leader, err := c.Members(ctx)
		if err == nil && change == nil {
			if change, err = want.plan(group); err != nil {
				return nil, false, err
			}
			changed = !inForce(group, change)
		}
		if err == nil && !inForce(group, change) {
			group, err = c.call(ctx, leader, change)
			if refusal, ok := errors.AsType[*client.ResponseError](err); ok &&
				refusal.Code != codec.RespControllerNotLeader && refusal.Code != codec.RespSystemBusy {
				return nil, false, errors.New(refusal.Remark)
			}
		}
		if err == nil {
			m := FindController(group, change.Add)
			if m != nil && m.Learner && !m.Active {
				silent++
			}
			if voting++; m == nil || !m.Active || m.Learner {
				voting = 0
			}
			if m == nil || voting > activeVoterPolls || silent > silentLearnerPolls {
				return group, changed, nil
			}
			err = errorf("%s is a member but has not caught up; it must run at %s, started with an empty directory",
				m.ID, m.Address)
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		if !Wait(ctx, memberPollInterval) {
			return nil, false, errorf("not finished within %v: %w", want.Wait, cause)
		}
	}
}
