package upstream

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/acl"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/resperr"
)

// maxUserNameBytes keeps strangers from sending large lookups to the brokers.
const maxUserNameBytes = 1024

const failureLogInterval = 10 * time.Second

var (
	errNoSuchUser = missing{errors.New("no such user")}
	// errUserLookup goes to a client that is not authenticated yet, so it gives no details.
	errUserLookup = resperr.New(codec.RespServiceNotAvailable, "the proxy cannot read users from the brokers; see its log")
)

// Authenticate runs check, which identifies a request's sender, with a recent copy of the user that the request names. It
// reloads the user first if no broker will check the request again, and after a failure, since the password may be new.
func (c *Cluster) Authenticate(ctx context.Context, name string, reachesBroker bool, check func() error) error {
	if !c.copiesUser(name) {
		return check()
	}
	if reachesBroker {
		known := c.users.has(name)
		if err := c.prepareUser(ctx, name, c.users.refresh); err != nil {
			return err
		}
		if err := check(); err == nil || !known {
			return err
		}
	}
	if err := c.prepareUser(ctx, name, 0); err != nil {
		return err
	}
	return check()
}

func (c *Cluster) copiesUser(name string) bool {
	return !c.Access.HasPlainFiles() && strings.TrimSpace(name) != "" && len(name) <= maxUserNameBytes
}

// HasRecentUser reports whether Authenticate would run its check at once, for a request that reaches a broker.
func (c *Cluster) HasRecentUser(name string) bool {
	return !c.copiesUser(name) || c.users.isRecent(name)
}

func (c *Cluster) prepareUser(ctx context.Context, name string, maxAge time.Duration) error {
	if _, err := c.users.getRecent(ctx, name, maxAge); err != nil && !errors.Is(err, errNoSuchUser) {
		return errUserLookup
	}
	return nil
}

// NoteResponse has a caller's user reloaded before its next request if a broker has refused this one.
func (c *Cluster) NoteResponse(caller *access.Caller, resp *codec.Command) {
	if resp != nil && resp.Code == codec.RespNoPermission && caller.Name() != "" {
		c.users.markStale(caller.Name())
	}
}

// userCopy is a user as one broker has it. It is zero if the broker has none.
type userCopy struct {
	user   *insight.User
	policy body.ACLInfo
}

func (c *Cluster) loadUser(name string) (weight, error) {
	u, w, err := c.findUser(name)
	if err != nil {
		c.logUserFailure(err)
		// The cached copy may be that of the broker that has failed. Without one the other brokers' answer has to count, or
		// the error would tell strangers which users exist.
		if w == unanswered || c.users.has(name) && c.users.last(name) > w {
			return w, err
		}
	}
	if err = c.Access.Mirror(name, u.user, u.policy.Policies); err != nil {
		c.logUserFailure(err)
	} else if u.user == nil {
		err = errNoSuchUser
	}
	return w, err
}

func (c *Cluster) logUserFailure(err error) {
	if !c.userFailureLogged.Swap(true) {
		c.o.Log.Error("cannot read users from the brokers; if they deny it, "+
			"innerClientAuthenticationCredentials must name a super user", "error", err)
	}
}

// findUser returns the copy of the first broker that has the user or has deleted it. A tentative copy gives way to the first
// final one, if that has policies.
func (c *Cluster) findUser(name string) (userCopy, weight, error) {
	brokers, err := c.Home(c.ctx)
	if err != nil {
		return userCopy{}, unanswered, err
	}
	var first userCopy
	return askBest(c, brokers, func(via *client.Client, broker, addr string) (userCopy, weight, error) {
		u, w, err := c.readUser(via, broker, addr, name)
		if err == nil && (first.user == nil || len(u.policy.Policies) > 0) {
			first = u
		}
		return first, w, err
	})
}

// checkUsersVersion refuses the answer of a slave whose users are older than those that its replica group has shown. It
// would undo a deletion or a revocation. A master's version may go back, as after a restore.
func (c *Cluster) checkUsersVersion(broker, addr string, resp *codec.Command) error {
	version, untold := strconv.ParseInt(resp.Get(protocol.UsersVersionField), 10, 64)
	if seen, ok := c.usersVersions.Load(broker); !ok || version > seen.(int64) || c.isMaster(broker, addr) {
		c.usersVersions.Store(broker, version)
	} else if untold == nil && version < seen.(int64) {
		return noMaster(broker)
	}
	return nil
}

func (c *Cluster) readUser(via *client.Client, broker, addr, name string) (u userCopy, _ weight, _ error) {
	get := func(code int, header, into any) (unedited bool, err error) {
		resp, err := via.Do(c.ctx, addr, protocol.NewRequest(code, header))
		if err == nil && code == codec.ReqAuthGetUser {
			err = c.checkUsersVersion(broker, addr, resp)
		}
		if err != nil {
			return false, err
		}
		if len(resp.Body) > 0 && body.Decode(resp.Body, into) != nil { // the error could quote a password
			return false, fmt.Errorf("the response to %s is malformed", codec.RequestCodeName(code))
		}
		return resp.Lookup(protocol.UneditedField) != nil, nil
	}
	unedited, err := get(codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: name}, &u.user)
	switch {
	case unedited && u.user == nil:
		return u, lacking, nil
	case err != nil || u.user == nil || !c.Access.Authorizes():
		return u, final, err
	case unedited:
		return u, tentative, nil
	}
	_, err = get(codec.ReqAuthGetACL, &codec.ACLRequestHeader{Subject: "User:" + name}, &u.policy)
	return u, final, err
}

// AuthorizeSendBack checks that a caller's group may consume the record that it sends back.
func (c *Cluster) AuthorizeSendBack(ctx context.Context, caller *access.Caller, broker string,
	h *codec.ConsumerSendMsgBackRequestHeader) error {
	return c.authorizeRecord(ctx, caller, broker, h.Offset, func(rec *codec.Record) bool {
		topic := string(rec.Topic)
		if !codec.IsRetryTopic(topic) {
			return caller.MayUse(rec, h.Group, acl.Sub, nil)
		}
		// Only a broker knows which groups share a retry topic, so it has to be one of this group's.
		own := topic == codec.RetryTopic(h.Group) || codec.NormalTopicOf(topic, h.Group) != topic
		return own && access.OfReceipt(topic, h.Group).Check(caller, acl.Sub) == nil
	})
}

// AuthorizeEnd checks that a caller may publish the half message that it commits or rolls back.
func (c *Cluster) AuthorizeEnd(ctx context.Context, caller *access.Caller, broker string,
	h *codec.EndTransactionRequestHeader) error {
	err := c.authorizeRecord(ctx, caller, broker, h.CommitLogOffset, func(rec *codec.Record) bool {
		return caller.MayEnd(rec, h.TranStateTableOffset)
	})
	if resperr.CauseOf(err) == protocol.Expired {
		return caller.DenyRecord(h.CommitLogOffset, "message")
	}
	return err
}

// authorizeRecord reads the record at an offset that a client chose. A Java broker would act on it with the proxy's rights.
func (c *Cluster) authorizeRecord(ctx context.Context, caller *access.Caller, broker string, at codec.PhyOffset,
	permitted func(*codec.Record) bool) error {
	if caller.Unrestricted() {
		return nil
	}
	if rec, err := c.Record(ctx, broker, at); err != nil || rec != nil && permitted(rec) {
		return err
	}
	return caller.DenyRecord(at, "message")
}
