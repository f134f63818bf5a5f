// Package referral describes how a broker group sends its clients to the source of its mirror, until that is promoted.
//
// The group's master stores the referral and gives it to the name servers. They answer route queries with it, and pass it on
// to the proxies. It covers a whole broker name, because a client keeps one set of addresses for each.
package referral

import (
	"crypto/tls"
	"crypto/x509"
	"errors"

	"skylark/internal/textenc"
)

// Stage is how far the clients have been moved.
type Stage string

// The stages, in their order.
const (
	AtSource Stage = "source"
	// Draining means that the source's consumers are being stopped.
	Draining Stage = "draining"
	// Switching means that the source's producers are being stopped too. Proxies hold their requests.
	Switching Stage = "switching"
	Switched  Stage = "target"
)

// Referral is the body of SKYLARK_REFER_ROUTES. It is never modified once it is published.
type Referral struct {
	// Version grows with each change.
	Version int64 `json:"version"`
	Stage   Stage `json:"stage"`
	// Source is the broker name there, with its Cluster and the Addrs of its replicas.
	Source  string           `json:"source"`
	Cluster string           `json:"cluster"`
	Addrs   map[int64]string `json:"addrs"`
	// Topics are the source's queues. Only name servers get them.
	Topics map[string]Queues `json:"topics,omitempty"`
}

// Queues is the part of a body.QueueData that differs between topics.
type Queues struct {
	Read    int32 `json:"r"`
	Write   int32 `json:"w"`
	Perm    int32 `json:"p"`
	SysFlag int32 `json:"f,omitempty"`
}

// Active reports whether routes lead to the source. r may be nil.
func (r *Referral) Active() bool { return r != nil && r.Stage != Switched }

// Moving reports whether a promotion is under way. r may be nil.
func (r *Referral) Moving() bool { return r.Active() && r.Stage != AtSource }

// WithoutTopics returns a short copy, or nil for nil.
func (r *Referral) WithoutTopics() *Referral {
	if r != nil {
		r = new(*r)
		r.Topics = nil
	}
	return r
}

// Header is that of SKYLARK_REFER_ROUTES. It names the master, and a request without a body ends its referral.
type Header struct {
	BrokerName string `ext:"brokerName,required"`
	BrokerAddr string `ext:"brokerAddr,required"`
}

// Field holds the stage in the registrations of a broker that has a referral. In a proxy's listing of brokers, it holds the
// referrals by broker name.
const Field = "skylarkReferrals"

// Query is a host that may have asked for the route of a topic, or with "" for that of any. The body of
// SKYLARK_FIND_ROUTE_QUERIES is a list of them, and the response has those that the name server has seen.
type Query struct {
	Host  string `json:"host"`
	Topic string `json:"topic,omitempty"`
}

// Transport is the part of a mirror's login that is no secret. Proxies connect to the source with it.
type Transport struct {
	TLS        bool   `json:"tls,omitempty"`
	CA         string `json:"ca,omitempty"`
	ServerName string `json:"serverName,omitempty"`
	Insecure   bool   `json:"insecure,omitempty"`
	// Mutual says that the source wants a certificate.
	Mutual bool `json:"mutual,omitempty"`
}

// Config returns nil for a source without TLS.
func (t Transport) Config() (*tls.Config, error) {
	if t == (Transport{}) {
		return nil, nil
	}
	c := &tls.Config{ServerName: t.ServerName, InsecureSkipVerify: t.Insecure}
	if t.CA != "" {
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(textenc.PEM(t.CA)) {
			return nil, errors.New("the source's authority is no certificate in PEM")
		}
	}
	return c, nil
}
