package remoting

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// isAdministrative reports whether a row changes topics, groups, accounts or the broker itself.
func isAdministrative(row *reqtable.Row) bool {
	switch row.Code {
	case codec.ReqReadCommitLog, codec.ReqSyncUsers, codec.ReqExchangeBrokerHAInfo, codec.ReqFollowState,
		codec.ReqListArchive, codec.ReqReadArchive:
		return false // routine between replicas
	}
	return row.Action&^(reqtable.Create|reqtable.Update|reqtable.Delete) == 0
}

// audit makes a row record each request with the response that its handler wrote.
func (g guard) audit(row *reqtable.Row) {
	serve := row.Handler.Serve
	row.Handler.Serve = func(r *rpc.Request, args any) bool {
		user, what := g.caller(r).Name(), describe(r.Cmd, row, args)
		start := len(r.Out().Buffer())
		if !serve(r, args) {
			return false
		}
		written, outcome := r.Out().Buffer(), "no immediate response"
		var resp codec.Command
		f, _, _, err := codec.SplitFrame(written[min(start, len(written)):], len(written))
		if err == nil && resp.Decode(f) == nil {
			outcome = codec.ResponseCodeName(resp.Code)
		}
		record := g.o.Access.Audit.Remember
		if g.o.Access.Enforced() || g.o.Access.HasUsers() {
			record = g.o.Access.Audit.Change
		}
		record(user, r.Conn().RemoteAddr(), codec.RequestCodeName(row.Code), what, outcome)
		return true
	}
}

// describe says what a request changes, without secrets.
func describe(cmd *codec.Command, row *reqtable.Row, args any) string {
	switch a := args.(type) {
	case nil: // the body, if any, has settings
		f, err := config.Parse(string(cmd.Body), "body")
		if err != nil {
			return ""
		}
		return strings.Join(slices.Sorted(maps.Keys(f.Map())), ",")
	case *insight.User:
		text := fmt.Sprintf("User:%s type=%s status=%s newPassword=%t", a.Username, a.UserType, a.UserStatus, a.Password != "")
		for _, key := range slices.Sorted(maps.Keys(a.Attributes))[:min(len(a.Attributes), 8)] {
			text += fmt.Sprintf(" %.40s=%.40s", key, a.Attributes[key])
		}
		return text
	case *insight.PurgeHeader:
		return fmt.Sprintf("Topic:%s before=%d all=%d", a.Topic, a.Before, a.All)
	case *codec.CreateTopicRequestHeader:
		if strings.Contains(a.Attributes, "reserve.time") { // it can drop messages
			return fmt.Sprintf("Topic:%s %.200s", a.Topic, a.Attributes)
		}
	case *insight.MirrorChange:
		public := *a
		public.Login = nil
		args = &public
	case *codec.CreateAccessConfigRequestHeader:
		public := *a
		public.SecretKey = ""
		args = &public
	}
	targets, known := targetsOf(row, args)
	if !known {
		text, _ := json.Marshal(args) // plain structs
		return string(text)
	}
	var names []string
	for _, t := range targets {
		if t.Topic != "" {
			names = append(names, "Topic:"+t.Topic)
		}
		if t.Group != "" {
			names = append(names, "Group:"+t.Group)
		}
	}
	return strings.Join(names, ",")
}
