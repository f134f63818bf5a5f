package group

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/nearest"
	"skylark/internal/rate"
	"skylark/internal/wording"
)

// The attributes of a group.
const (
	PriorityFactor         = "priority.factor"
	OrderScope             = "order.scope"
	LiteBindTopic          = "lite.bind.topic"
	LiteModel              = "lite.sub.model"
	LiteClientQuota        = "lite.sub.client.quota"
	LiteWildcard           = "lite.sub.wildcard"
	LiteResetOnTakeover    = "lite.sub.reset.offset.exclusive"
	LiteResetOnUnsubscribe = "lite.sub.reset.offset.unsubscribe"
	liteMaxEvents          = "lite.sub.client.max.event.cnt" // bounds a queue that only Java has
)

func oneOf(values ...string) func(string) error {
	return func(value string) error {
		if !slices.Contains(values, value) {
			return wording.Errorf("want one of %v", values)
		}
		return nil
	}
}

func within(least, most int64) func(string) error {
	return func(value string) error {
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < least || n > most {
			return wording.Errorf("want a number from %d to %d", least, most)
		}
		return nil
	}
}

var attributeChecks = map[string]func(string) error{
	PriorityFactor: within(0, 100), LiteBindTopic: codec.ValidateTopic, LiteModel: oneOf("Shared", "Exclusive"),
	LiteClientQuota: within(-1, math.MaxInt32), liteMaxEvents: within(10, math.MaxInt64), LiteWildcard: oneOf("true"),
	LiteResetOnTakeover: oneOf("true", "false"), LiteResetOnUnsubscribe: oneOf("true", "false"),
	OrderScope: oneOf("queue", "key"),
	rate.ReceiveRate: func(value string) error {
		_, err := rate.Parse(rate.ReceiveRate, value)
		return err
	},
}

// checkAttributes validates changes, whose keys begin with + or -. Tools that write back what they have read omit the sign.
func checkAttributes(changes map[string]string) error {
	for signed, value := range changes {
		key := strings.TrimLeft(signed, "+-")
		check := attributeChecks[key]
		if check == nil {
			hint := nearest.HintText(key, slices.Sorted(maps.Keys(attributeChecks)))
			return wording.Wrapf(ErrInvalid, "unsupported key: %s%s", key, hint)
		}
		if err := check(value); err != nil && signed[0] != '-' {
			return wording.Wrapf(ErrInvalid, "attribute %s is %q: %v", key, value, err)
		}
	}
	return nil
}

// merged returns c with its changes applied to the attributes of old, which may be nil.
func merged(old *Group, c body.SubscriptionGroupConfig) body.SubscriptionGroupConfig {
	all := map[string]string{}
	if old != nil {
		maps.Copy(all, old.Config.Attributes)
	}
	for signed, value := range c.Attributes {
		if key := strings.TrimLeft(signed, "+-"); signed[0] == '-' {
			delete(all, key)
		} else {
			all[key] = value
		}
	}
	if len(all)+len(c.Attributes) > 0 {
		c.Attributes = all
	}
	return c
}

func number(c *body.SubscriptionGroupConfig, key string, otherwise int32) int32 {
	if n, err := strconv.ParseInt(c.Attributes[key], 10, 32); err == nil {
		return int32(n)
	}
	return otherwise
}

// PriorityPercent is the share of a group's pops that respect priorities.
func PriorityPercent(c *body.SubscriptionGroupConfig) int32 { return number(c, PriorityFactor, 100) }

// LiteQuota is the number of lite topics to which one client may subscribe.
func LiteQuota(c *body.SubscriptionGroupConfig) int32 {
	if n := number(c, LiteClientQuota, 2000); n >= 0 {
		return n
	}
	return math.MaxInt32
}

// LiteParent is the topic whose lite topics the group consumes, or "".
func (g *Group) LiteParent() string { return g.Config.Attributes[LiteBindTopic] }

// OrdersByKey reports whether the group's ordered pops keep the order within each message group only.
func (g *Group) OrdersByKey() bool { return g.Config.Attributes[OrderScope] == "key" }
