package ops

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// DiskUse is what a topic takes on one replica of each broker. The fields are nil if no broker tells; Java's do not.
type DiskUse struct {
	LogBytes     *int64 `json:"logBytes,omitempty"`
	ArchiveBytes *int64 `json:"archiveBytes,omitempty"`
}

func (d DiskUse) bytes() int64 {
	if d.LogBytes == nil {
		return 0
	}
	return *d.LogBytes + *d.ArchiveBytes
}

// addDiskUse sends req to the brokers and sums their answers by topic. A failure is only a warning.
func (s *Session) addDiskUse(ctx context.Context, brokers []Broker, req *codec.Command, into map[string]*DiskUse) {
	answers, errs := make([]insight.Usage, len(brokers)), make([]error, len(brokers))
	parallel(len(brokers), func(i int) { answers[i], errs[i] = decodeInsight[insight.Usage](s.Call(ctx, brokers[i], req)) })
	for i, u := range answers {
		if errs[i] != nil {
			if !insight.IsUnsupported(errs[i]) {
				s.warnf("disk use is incomplete: %v", errs[i])
			}
			continue
		}
		if u.UncountedBytes > 0 {
			s.warnf("disk use is incomplete: %s is still counting its log", brokers[i])
		}
		for name, d := range into {
			if d.LogBytes == nil {
				*d = DiskUse{new(int64), new(int64)}
			}
			*d.LogBytes += u.Topics[name].LogBytes
			*d.ArchiveBytes += u.Topics[name].ArchiveBytes
		}
	}
}

func (s *Session) listDiskUse(ctx context.Context, brokers []Broker, topics []*TopicSummary) {
	for part := range slices.Chunk(topics, insight.MaxUsageTopics) {
		into, req := map[string]*DiskUse{}, Request(codec.ReqListTopicUsage, nil)
		for _, t := range part {
			into[t.Name] = &t.DiskUse
		}
		req.Body, _ = json.Marshal(slices.Collect(maps.Keys(into))) // strings cannot fail
		s.addDiskUse(ctx, brokers, req, into)
	}
}

func answerers[T any](answers []Answer[T]) (brokers []Broker) {
	for _, r := range answers {
		brokers = append(brokers, r.Broker)
	}
	return brokers
}

// The keys that can shorten the retention of the log.
const keyLogHours, keyLogBytes, keyAnyHour = "fileReservedTime", "commitLogMaxBytes", "deleteAtAnyHour"

// shortensLog reports whether a new value has a broker with these settings delete sooner, and returns its new limits.
// A value that is not valid does not, since the broker refuses it.
func shortensLog(settings map[string]string, key, value string) (h insight.RetentionHeader, shorter bool) {
	h.Hours, _ = strconv.ParseInt(settings[keyLogHours], 10, 64)
	h.MaxBytes, _ = strconv.ParseInt(settings[keyLogBytes], 10, 64)
	value = strings.TrimSpace(value)
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case key == keyAnyHour:
		shorter = settings[key] == "false" && strings.EqualFold(value, "true")
	case err != nil:
	case key == keyLogHours: // Java's brokers take 0 and less, and then delete everything
		_, refuses := settings[keyLogBytes]
		h.Hours, shorter = n, n < h.Hours && (n > 0 || !refuses)
	case key == keyLogBytes:
		h.MaxBytes, shorter = n, n > 0 && (n < h.MaxBytes || h.MaxBytes == 0)
	}
	return h, shorter
}

// previewLogLimits describes what a broker would delete. It does not fail, so that a broker which is too busy to count can
// still be given room.
func (s *Session) previewLogLimits(ctx context.Context, b Broker, h *insight.RetentionHeader) (text string, unread bool) {
	p, err := decodeInsight[insight.RetentionPreview](s.Call(ctx, b, Request(codec.ReqPreviewRetention, h)))
	if err != nil {
		if !insight.IsUnsupported(err) {
			s.warnf("unread messages were not counted: %v", err)
		}
		return "may drop unread messages; the broker did not count them", false
	}
	text = s.textf("drops %d bytes with %d unread messages", p.Bytes, p.Unread)
	if p.Groups > 0 {
		text = s.textf("%s of group %s", text, p.Worst)
	}
	if p.Groups > 1 {
		text = s.textf("%s and %d more", text, p.Groups-1)
	}
	return text, p.Unread > 0
}

// expiryLimits name the setting behind each cause of an insight.Expiry.
var expiryLimits = map[string]string{"age": keyLogHours, "size": keyLogBytes, "disk": "diskSpaceCleanForciblyRatio",
	"archive": "tieredStoreFileReservedTime", "reserve.time": "reserve.time"}

// addExpiry warns if the group is about to lose messages. That is no sign of health, however well it keeps up otherwise.
func (d *Diagnosis) addExpiry(g *Group) {
	if len(g.expiring) > 0 {
		d.add(UnreadExpiring, g.expiring, "the first go in about {0}, because of {1}",
			(time.Duration(g.expiry.Millis) * time.Millisecond).Round(time.Second), expiryLimits[g.expiry.Cause])
	}
}
