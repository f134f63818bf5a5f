package ops

import (
	"context"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// AuditRecord is an administrative request or a denial.
type AuditRecord struct {
	Time   time.Time `json:"time"`
	Broker string    `json:"broker"`
	insight.AuditRecord
}

// ListAudit lists the records that the brokers have in memory, the newest first.
func (s *Session) ListAudit(ctx context.Context, a *ListArgs) (*Page[AuditRecord], error) {
	answers, err := Gather(ctx, s, s.Brokers, func(b Broker) ([]insight.AuditRecord, error) {
		list, err := decodeInsight[[]insight.AuditRecord](s.Call(ctx, b, Request(codec.ReqGetAuditLog, nil)))
		if insight.IsUnsupported(err) {
			s.warnf("%v keeps its audit records in its log files only", b)
			return nil, nil
		}
		return list, err
	})
	var list []AuditRecord
	for _, r := range answers {
		for _, e := range slices.Backward(r.Value) {
			if a.matches(e.User, e.Remote, e.Request, e.Target, e.Result) {
				list = append(list, AuditRecord{fromMillis(e.Time), r.Broker.Name, e})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b AuditRecord) int { return b.Time.Compare(a.Time) })
	return pageOf(*a, list), err
}
