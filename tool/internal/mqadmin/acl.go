package mqadmin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/nearest"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
)

func aclCommands() []command {
	const user, subject = brokerOrCluster + "u:username! ", brokerOrCluster + "s:subject! "
	const copying = "f:fromBroker! t:toBroker! "
	const entry = subject + "r:resources! a:actions! d:decision! i:sourceIp"
	const account = brokerOrCluster + "a:accessKey! "
	deleteAccount := plainACL(codec.ReqDeleteACLConfig, "delete plain access config account from")
	return []command{
		{"createUser", "Create a user.", user + "p:password! t:userType", changeUser("create", codec.ReqAuthCreateUser)},
		{"updateUser", "Change a user.", user + "p:password t:userType s:userStatus",
			changeUser("update", codec.ReqAuthUpdateUser)},
		{"deleteUser", "Delete a user.", user, changeUser("delete", codec.ReqAuthDeleteUser)},
		{"getUser", "Show a user.", brokerOrCluster + "u:username", listUsers},
		{"listUser", "List users.", brokerOrCluster + "f:filter", listUsers},
		{"copyUser", "Copy users to another broker.", copying + "u:usernames", copyUsers},
		{"createAcl", "Add entries to a user's policy.", entry, changeACL("create", codec.ReqAuthCreateACL)},
		{"updateAcl", "Change entries of a user's policy.", entry, changeACL("update", codec.ReqAuthUpdateACL)},
		{"deleteAcl", "Delete a user's policy, or one entry.", subject + "r:resources", deleteACL},
		{"getAcl", "Show a user's policy.", brokerOrCluster + "s:subject",
			func(c *call) error { return listACLs(c, c.text("subject")) }},
		{"listAcl", "List policies.", brokerOrCluster + "s:subject r:resource", func(c *call) error { return listACLs(c, "") }},
		{"copyAcl", "Copy policies to another broker.", copying + "s:subjects", copyACLs},
		{"updateAclConfig", "Create or change an account of ACL 1.0.", account + "s:secretKey! w:whiteRemoteAddress " +
			"i:defaultTopicPerm u:defaultGroupPerm t:topicPerms g:groupPerms m:admin/bool=false",
			plainACL(codec.ReqUpdateAndCreateACLConfig, "create or update plain access config to")},
		{"deleteAclConfig", "Delete an account of ACL 1.0.", account, deleteAccount},
		{"deleteAccessConfig", "The same as deleteAclConfig.", account, deleteAccount},
		{"updateGlobalWhiteAddr", "Set the trusted addresses of ACL 1.0.",
			brokerOrCluster + "g:globalWhiteRemoteAddresses! p:aclFileFullPath",
			plainACL(codec.ReqUpdateGlobalWhiteAddrsConfig, "update global white remote addresses to")},
	}
}

func userRequest(code int, u *insight.User) *codec.Command {
	return ops.BodyRequest(code, &codec.UserRequestHeader{Username: u.Username}, u)
}

func aclRequest(code int, info *body.ACLInfo) *codec.Command {
	return ops.BodyRequest(code, &codec.ACLRequestHeader{Subject: info.Subject}, info)
}

func changeUser(verb string, code int) func(*call) error {
	return func(c *call) error {
		u := &insight.User{UserInfo: body.UserInfo{Username: c.text("username"), Password: c.text("password"),
			UserType: c.text("userType"), UserStatus: c.text("userStatus")}}
		return c.change(c.AccountHolders, userRequest(code, u), verb+" user to ADDR success.")
	}
}

func changeACL(verb string, code int) func(*call) error {
	return func(c *call) error {
		policy := &body.ACLPolicy{}
		for _, resource := range ops.SplitList(c.text("resources")) {
			policy.Entries = append(policy.Entries, &body.ACLEntry{Resource: resource, Decision: c.text("decision"),
				Actions: ops.SplitList(c.text("actions")), SourceIPs: ops.SplitList(c.text("sourceIp"))})
		}
		info := &body.ACLInfo{Subject: c.text("subject"), Policies: []*body.ACLPolicy{policy}}
		return c.change(c.AccountHolders, aclRequest(code, info), verb+" acl to ADDR success.")
	}
}

func deleteACL(c *call) error {
	h := &codec.ACLRequestHeader{Subject: c.text("subject"), Resource: c.text("resources")}
	return c.change(c.AccountHolders, ops.Request(codec.ReqAuthDeleteACL, h), "delete acl to ADDR success.")
}

// fetch lists users or policies at the first broker that answers. wanted is a list of names, or "" for all.
func fetch[T any](c *call, pick ops.Selector, req *codec.Command, wanted string, nameOf func(*T) string) ([]*T, error) {
	answers, err := ops.Ask[[]*T](c.ctx, c.Session, pick, req)
	if len(answers) == 0 {
		return nil, err
	}
	var known []string
	names := ops.SplitList(wanted)
	list := slices.DeleteFunc(answers[0].Value, func(v *T) bool {
		known = append(known, nameOf(v))
		return len(names) > 0 && !slices.Contains(names, nameOf(v))
	})
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, ops.Invalidf("%q does not exist%s", name, nearest.Hint(name, known))
		}
	}
	return list, nil
}

func (c *call) users(pick ops.Selector, wanted string) ([]*insight.User, error) {
	req := ops.Request(codec.ReqAuthListUser, &codec.ListUsersRequestHeader{Filter: c.text("filter")})
	return fetch(c, pick, req, wanted, func(u *insight.User) string { return u.Username })
}

func (c *call) acls(pick ops.Selector, wanted string) ([]*body.ACLInfo, error) {
	h := &codec.ListACLsRequestHeader{SubjectFilter: c.text("subject"), ResourceFilter: c.text("resource")}
	return fetch(c, pick, ops.Request(codec.ReqAuthListACL, h), wanted, func(a *body.ACLInfo) string { return a.Subject })
}

func listUsers(c *call) error {
	list, err := c.users(c.Readers, c.text("username"))
	row := c.table("UserName:16,Password:22,UserType:22,UserStatus")
	for _, u := range list {
		row(u.Username, u.Password, u.UserType, u.UserStatus)
	}
	return err
}

func listACLs(c *call, wanted string) error {
	list, err := c.acls(c.Readers, wanted)
	row := c.table("Subject:16,PolicyType:11,Resource:22,Actions:20,SourceIp:24,Decision")
	for _, info := range list {
		for _, p := range info.Policies {
			for _, e := range p.Entries {
				row(info.Subject, p.PolicyType, e.Resource, brackets(e.Actions), brackets(e.SourceIPs), e.Decision)
			}
		}
	}
	return err
}

func (c *call) brokerAt(option string) ops.Selector {
	return ops.Only(ops.Broker{Addr: c.text(option)})
}

func copyUsers(c *call) error {
	existing, err := c.users(c.brokerAt("toBroker"), "")
	if err != nil {
		return err
	}
	list, err := c.users(c.brokerAt("fromBroker"), c.text("usernames"))
	for _, u := range list {
		if strings.Trim(u.Password, "*") == "" {
			return errors.New("only a super user can read the passwords")
		}
		code := codec.ReqAuthCreateUser
		if slices.ContainsFunc(existing, func(e *insight.User) bool { return e.Username == u.Username }) {
			code = codec.ReqAuthUpdateUser
		}
		line := fmt.Sprintf("copy user of %s from %s to ADDR success.", u.Username, c.text("fromBroker"))
		err = errors.Join(err, c.change(c.brokerAt("toBroker"), userRequest(code, u), line))
	}
	return err
}

func copyACLs(c *call) error {
	list, err := c.acls(c.brokerAt("fromBroker"), c.text("subjects"))
	for _, info := range list {
		line := fmt.Sprintf("copy acl of %s from %s to ADDR success.", info.Subject, c.text("fromBroker"))
		err = errors.Join(err, c.change(c.brokerAt("toBroker"), aclRequest(codec.ReqAuthCreateACL, info), line))
	}
	return err
}

// plainACL builds a command of ACL 1.0, whose options are named like the request's fields.
func plainACL(code int, what string) func(*call) error {
	return func(c *call) error {
		req := ops.Request(code, nil)
		for name, value := range c.options {
			req.Set(strings.Replace(name, "RemoteAddresses", "Addrs", 1), value)
		}
		return c.change(c.Brokers, req, what+" ADDR success.")
	}
}
