package liveness

import (
	"encoding/json"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
)

// Shares in GET_ROUTEINFO_BY_TOPIC asks for a response field of the same name in place of the route. That is a JSON object
// with the Share of each broker name that the name server knows or remembers.
const Shares = "shares"

// PlacedOn in such a request names a broker. The body of the response then is a JSON list of that broker's topics, with the
// read-only ones unless it is retired.
const PlacedOn = "placedOn"

// Share is what one broker name has of a topic.
type Share struct {
	Queues  int32 `json:"queues,omitempty"`  // writable ones, unless it is drained
	Drained bool  `json:"drained,omitempty"` // by wipeWritePerm
	Current bool  `json:"current,omitempty"` // a registered master has told this; otherwise it is remembered
}

// SharesRequest asks a name server for the shares of a topic.
func SharesRequest(topic string) *codec.Command {
	req := protocol.NewRequest(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: topic})
	req.SetBool(Shares, true)
	return req
}

// DecodeShares reads the answer to SharesRequest. It returns nil for a name server of Java or of an older release.
func DecodeShares(resp *codec.Command, err error) (shares map[string]Share, _ error) {
	if client.IsResponse(err, codec.RespTopicNotExist) {
		return nil, nil
	}
	if err == nil && resp.Get(Shares) != "" {
		err = json.Unmarshal([]byte(resp.Get(Shares)), &shares)
	}
	return shares, err
}

// MergeShares joins the answers of all name servers, of which one may have lost its disk.
func MergeShares(answers []map[string]Share) map[string]Share {
	merged := map[string]Share{}
	for _, answer := range answers {
		for name, s := range answer {
			if old, known := merged[name]; !known || s.replaces(old) {
				merged[name] = s
			}
		}
	}
	return merged
}

// replaces prefers what a registered master has told, and then a drain. Of current shares it keeps the first, and of
// remembered ones the largest, since a name server may have missed the creation of the topic.
func (s Share) replaces(old Share) bool {
	switch {
	case s.Current != old.Current:
		return s.Current
	case s.Drained != old.Drained:
		return s.Drained
	}
	return !s.Current && s.Queues > old.Queues
}
