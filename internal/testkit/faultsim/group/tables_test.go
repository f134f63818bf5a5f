package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
)

// tables is the replicated state that a broker shows, by keys such as "topic orders". What is absent reads
// as "".
type tables map[string]string

func offsetKey(group string, queue slot) string {
	return fmt.Sprintf("offset %s@%s %d", queue.topic, group, queue.queueID)
}

func (r *rig) fetch(m *machine, code int, into any) {
	r.t.Helper()
	if answer := r.must(m, request(code, nil, nil)); len(answer.Body) > 0 && !decoded(answer, into) {
		r.fatalf("unreadable: the answer of %v to request %d: %q", m, code, answer.Body)
	}
}

// tablesOf reads a broker's tables. An entry has the one value that the workloads change; a second entry,
// "whole ...", has all of it.
func (r *rig) tablesOf(m *machine) tables {
	r.t.Helper()
	t := tables{}
	put := func(key string, value, whole any) {
		t[key], t["whole "+key] = fmt.Sprint(value), string(sure(body.Encode(whole)))
	}
	var topics body.TopicConfigSerializeWrapper
	r.fetch(m, codec.ReqGetAllTopicConfig, &topics)
	for name, c := range topics.TopicConfigTable {
		put("topic "+name, c.WriteQueueNums, c)
	}
	var groups body.SubscriptionGroupWrapper
	r.fetch(m, codec.ReqGetAllSubscriptionGroupConfig, &groups)
	for name, c := range groups.SubscriptionGroupTable {
		put("group "+name, c.RetryMaxTimes, c)
	}
	var modes body.MessageRequestModeSerializeWrapper
	r.fetch(m, codec.ReqGetAllMessageRequestMode, &modes)
	for topic, byGroup := range modes.MessageRequestModeMap {
		for group, c := range byGroup {
			put("mode "+topic+"@"+group, c.PopShareQueueNum, c)
		}
	}
	var offsets body.ConsumerOffsetSerializeWrapper
	r.fetch(m, codec.ReqGetAllConsumerOffset, &offsets)
	for name, byQueue := range offsets.OffsetTable {
		for queueID, at := range byQueue {
			t[fmt.Sprintf("offset %s %d", name, queueID)] = fmt.Sprint(at)
		}
	}
	var delays body.DelayOffsetSerializeWrapper
	r.fetch(m, codec.ReqGetAllDelayOffset, &delays)
	for level, at := range delays.OffsetTable {
		if at != 0 {
			t[fmt.Sprint("delay level ", level)] = fmt.Sprint(at)
		}
	}
	if r.has(guarded) {
		r.addUsers(m, t)
	}
	return t
}

func (r *rig) addUsers(m *machine, t tables) {
	var users []*body.UserInfo
	r.fetch(m, codec.ReqAuthListUser, &users)
	for _, u := range users {
		t["user "+u.Username] = u.UserStatus
	}
	var acls []*body.ACLInfo
	r.fetch(m, codec.ReqAuthListACL, &acls)
	for _, acl := range acls {
		for _, policy := range acl.Policies {
			for _, e := range policy.Entries {
				t["policy "+acl.Subject+" "+e.Resource] = strings.Join(e.SourceIPs, ",")
			}
		}
	}
}

// differences lists where two brokers' tables differ.
func (t tables) differences(other tables) (list []string) {
	keys := maps.Clone(t)
	maps.Copy(keys, other)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if t[key] != other[key] {
			list = append(list, fmt.Sprintf("%s is %q and %q", key, t[key], other[key]))
		}
	}
	return list
}

// expect checks one entry of a broker's tables.
func (r *rig) expect(m *machine, key, want string) {
	r.t.Helper()
	if got := r.tablesOf(m)[key]; got != want {
		r.failf("wrong state: %s is %q at %v, want %q", key, got, m, want)
	}
}
