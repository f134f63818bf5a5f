package rpc

import "skylark/codec"

// Java's client before 5.0 takes every refusal of QUERY_CONSUMER_OFFSET for "the group has no offset", and by default then
// begins at the end of the queue. So a busy broker, a slow handover or a proxy without a master would make it skip messages.
// Only an exception makes it ask again, at its next rebalance. A success whose offset is no number raises one, and puts the
// cause into the client's log. Silence would raise one too, but a proxy turns silence into a refusal.

// skipsIfRefused reports whether req is such a query.
func skipsIfRefused(req *codec.Command) bool {
	return req.Code == codec.ReqQueryConsumerOffset && req.Language == codec.LanguageJava && req.Version < codec.Version500
}

// withoutRefusal returns what may be sent in place of resp to a query that skipsIfRefused.
func withoutRefusal(resp *codec.Command) *codec.Command {
	switch resp.Code {
	case codec.RespSuccess, codec.RespQueryNotFound:
		return resp
	case codec.RespNoPermission, codec.RespInvalidParameter, codec.RespVersionNotSupported:
		return resp // these last, and also stop the client's query of the members or of the queue's end
	}
	unknown := *resp
	unknown.Code, unknown.Fields = codec.RespSuccess, nil
	unknown.Set("offset", "unknown: "+resp.Remark)
	return &unknown
}
