package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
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

func findMember(group *body.ControllerMembers, id string) *body.ControllerMember {
	if i := slices.IndexFunc(group.Members, func(m body.ControllerMember) bool { return m.ID == id }); i >= 0 {
		return &group.Members[i]
	}
	return nil
}

func (c *controllerCommand) call(ctx context.Context, addr string, change *body.ControllerMemberChange) (
	group *body.ControllerMembers, err error) {
	ctx, cancel := context.WithTimeout(ctx, memberCallTimeout)
	defer cancel()
	req := codec.NewRequest(codec.ReqControllerMembers)
	if req.Body, err = body.Encode(change); err != nil {
		return nil, err
	}
	answer, err := c.client.Do(ctx, addr, req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	group = new(body.ControllerMembers)
	return group, body.Decode(answer.Body, group)
}

// findLeader asks the given controllers and those that they name. Without a leader it returns an error and the view of
// the controller that has applied the most, if one answered.
func (c *controllerCommand) findLeader(ctx context.Context) (best *body.ControllerMembers, addr string, err error) {
	errs := []error{errors.New("no leading controller answers")}
	for i := 0; i < min(len(c.controllers), maxControllerAddrs); i++ {
		addr := c.controllers[i]
		group, err := c.call(ctx, addr, &body.ControllerMemberChange{})
		if err != nil {
			errs = append(errs, err)
			continue
		}
		for _, m := range group.Members {
			if m.Address != "" && !slices.Contains(c.controllers, m.Address) {
				c.controllers = append(c.controllers, m.Address)
			}
		}
		if group.Leader == group.Self {
			c.controllers[0], c.controllers[i] = addr, c.controllers[0]
			return group, addr, nil
		}
		errs = append(errs, fmt.Errorf("%s: %s has applied %d entries", addr, group.Self, group.AppliedIndex))
		if best == nil || group.AppliedIndex > best.AppliedIndex {
			best = group
		}
	}
	return best, "", errors.Join(errs...)
}

// plan turns the command into a change of the present members.
func (c *controllerCommand) plan(group *body.ControllerMembers) (*body.ControllerMemberChange, error) {
	old := findMember(group, c.id)
	switch {
	case c.verb == "add":
		return &body.ControllerMemberChange{Add: c.id, Address: c.addr}, nil
	case old == nil:
		return nil, fmt.Errorf("%s is not a member of the group %s", c.id, group.Group)
	case c.verb == "remove":
		return &body.ControllerMemberChange{Remove: c.id}, nil
	}
	return &body.ControllerMemberChange{Remove: c.id, Add: cmp.Or(c.newID, c.id), Address: cmp.Or(c.addr, old.Address)}, nil
}

// inForce reports whether the members show a change. A replacement with the same id and address needs no request: the
// leader makes it when an empty controller answers there.
func inForce(group *body.ControllerMembers, change *body.ControllerMemberChange) bool {
	added := findMember(group, change.Add)
	return (change.Add == "" || added != nil && added.Address == change.Address) &&
		(change.Remove == change.Add || findMember(group, change.Remove) == nil)
}

// change repeats the request until a leader shows its result, then waits until a new member that runs is a voter.
func (c *controllerCommand) change(ctx context.Context) (*body.ControllerMembers, error) {
	var change *body.ControllerMemberChange
	var cause error
	for silent, voting := 0, 0; ; {
		group, leader, err := c.findLeader(ctx)
		if err == nil && change == nil {
			if change, err = c.plan(group); err != nil {
				return nil, err
			}
		}
		if err == nil && !inForce(group, change) {
			group, err = c.call(ctx, leader, change)
			if refusal, ok := errors.AsType[*client.ResponseError](err); ok &&
				refusal.Code != codec.RespControllerNotLeader && refusal.Code != codec.RespSystemBusy {
				return nil, errors.New(refusal.Remark)
			}
		}
		if err == nil {
			m := findMember(group, change.Add)
			if m != nil && m.Learner && !m.Active {
				silent++
			}
			if voting++; m == nil || !m.Active || m.Learner {
				voting = 0
			}
			if m == nil || voting > activeVoterPolls || silent > silentLearnerPolls {
				return group, nil
			}
			err = fmt.Errorf("%s is a member but has not caught up; it must run at %s, started with an empty directory",
				m.ID, m.Address)
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("not finished within %v: %w", c.wait, cause)
		case <-time.After(memberPollInterval):
		}
	}
}
