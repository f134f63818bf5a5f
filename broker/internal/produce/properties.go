package produce

import (
	"strconv"
	"strings"

	"skylark/broker/stats"
	"skylark/codec"
)

// propertySummary is the result of one pass over a message's properties.
type propertySummary struct {
	uniqKey     []byte
	delay       []byte
	replyTo     []byte // the id of a client that waits for a reply
	transaction bool
	timer       bool // asks for a delivery time and is not out of the timer already
	timerOut    bool
	keys        bool
	ordered     bool
	innerNum    bool
	noWait      bool
	priority    bool
	lite        bool
	strip       bool // properties that only the broker sets
}

// note records one property. The last of several with one name wins.
func (s *propertySummary) note(name, value []byte) {
	switch string(name) {
	case codec.PropUniqKey:
		s.uniqKey = value
	case codec.PropDelayTimeLevel:
		s.delay = value
	case codec.PropTransactionPrepared:
		s.transaction = isTrue(value)
	case codec.PropTimerDelaySec, codec.PropTimerDelayMs, codec.PropTimerDeliverMs:
		s.timer = true
	case codec.PropTimerOutMs:
		s.timerOut = true
	case codec.PropKeys:
		s.keys = true
	case codec.PropShardingKey:
		s.ordered = true
	case codec.PropPriority:
		s.priority = true
	case codec.PropLiteTopic:
		s.lite = true
	case codec.PropInnerNum:
		s.innerNum = true
	case codec.PropReplyToClient:
		s.replyTo = value
	case codec.PropWaitStoreMsgOK:
		s.noWait = !isTrue(value)
	case codec.PropPopCK, codec.PropMsgRegion, codec.PropTraceSwitch, codec.PropCluster, codec.PropOriginStored:
		s.strip = true
	}
}

// event returns the type under which the metrics count the message.
func (s *propertySummary) event() stats.Event {
	switch {
	case s.transaction:
		return stats.SentTransaction
	case s.ordered:
		return stats.SentFIFO
	case s.timer || s.delay != nil && s.delayed():
		return stats.SentDelay
	}
	return stats.SentNormal
}

// delayed reports whether DELAY is set to anything but a number that means no delay.
func (s *propertySummary) delayed() bool {
	if s.delay == nil {
		return false
	}
	level, err := strconv.Atoi(string(s.delay))
	return err != nil || level > 0
}

// isTrue is Java's Boolean.parseBoolean.
func isTrue(value []byte) bool { return len(value) == 4 && strings.EqualFold(string(value), "true") }

// reservedProperties are removed from what a client sends; the last one only from dead letters.
var reservedProperties = []string{codec.PropPopCK, codec.PropMsgRegion, codec.PropTraceSwitch, codec.PropCluster,
	codec.PropOriginStored, codec.PropDelayTimeLevel}

// copyProperties copies the request's properties into the scratch buffer and adds the broker's.
func (batch *Batch) copyProperties(dead bool) (s propertySummary) {
	svc, h := batch.svc, &batch.req.Header
	props := h.Properties.AppendValue(batch.props[:0])
	for name, value := range codec.EachProperty(props) {
		s.note(name, value)
	}
	s.transaction = s.transaction || h.SysFlag&codec.SysFlagTransactionMask == codec.SysFlagTransactionPrepared
	if s.strip || dead {
		drop := reservedProperties[:len(reservedProperties)-1]
		if dead {
			drop, s.delay = reservedProperties, nil
		}
		kept := codec.RemoveProperty(props[:0:len(props)], props, drop...)
		if len(kept) <= len(props) { // in place: the capacity stays
			kept = props[:len(kept)]
		}
		props = kept
		s.uniqKey, _ = codec.LookupProperty(props, codec.PropUniqKey)
		s.replyTo, _ = codec.LookupProperty(props, codec.PropReplyToClient)
		if !dead {
			s.delay, _ = codec.LookupProperty(props, codec.PropDelayTimeLevel)
		}
	}
	if n := len(props); n > 0 && props[n-1] != codec.PropValueSeparator {
		props = append(props, codec.PropValueSeparator)
	}
	batch.generatedID = s.uniqKey == nil && !h.Batch
	if batch.generatedID {
		at := len(props)
		props = append(props, codec.PropUniqKey...)
		props = append(props, codec.PropNameSeparator)
		props = svc.uniqueIDs.Append(props)
		s.uniqKey = props[at+len(codec.PropUniqKey)+1:]
		props = append(props, codec.PropValueSeparator)
	}
	batch.props = append(props, batch.cfg.properties...)
	batch.resp.TransactionID = s.uniqKey
	return s
}
