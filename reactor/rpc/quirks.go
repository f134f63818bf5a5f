package rpc

import (
	"skylark/codec"
	"skylark/internal/protocol"
)

// quirk is a client's way to lose messages when a request of it is refused. A busy broker, a slow handover or a proxy
// without a master would set that off, so every response passes adapt.
type quirk uint8

const (
	noQuirk quirk = iota
	// skipsQueue: Java's client before 5.0 takes a refused offset query for "the group has no offset", and by default begins
	// at the end of the queue. Only an exception makes it ask again. A success whose offset is no number raises one, and puts
	// the cause into the client's log. Silence would raise one too, but Java's proxy turns silence into a refusal.
	skipsQueue
	// dropsRetry: Apache's Go client takes any response to a send-back for a success, and commits the message. Only after a
	// timeout does it keep the message and consume it again.
	dropsRetry
)

// goClientVersion is what Apache's Go client announces. Other clients in Go read the code of a response.
const goClientVersion = 317

func quirkOf(req *codec.Command) quirk {
	switch {
	case req.Code == codec.ReqQueryConsumerOffset && req.Language == codec.LanguageJava && req.Version < codec.Version500:
		return skipsQueue
	case req.Code == codec.ReqConsumerSendMsgBack && req.Language == codec.LanguageGo && req.Version == goClientVersion:
		return dropsRetry
	}
	return noQuirk
}

// adapt returns what may be sent in place of resp, or nil for nothing.
func (q quirk) adapt(resp *codec.Command) *codec.Command {
	switch {
	case q == noQuirk || resp.Code == codec.RespSuccess:
		return resp
	case q == dropsRetry && protocol.CauseOf(resp) == protocol.Expired:
		return resp // twenty such messages would take all of the client's workers for ever
	case q == dropsRetry:
		return nil
	}
	switch resp.Code {
	case codec.RespQueryNotFound:
		return resp
	case codec.RespInvalidParameter, codec.RespVersionNotSupported:
		return resp // these last, and also stop the client's query of the members or of the queue's end
	}
	unknown := *resp
	unknown.Code, unknown.Fields = codec.RespSuccess, nil
	unknown.Set("offset", "unknown: "+resp.Remark)
	return &unknown
}
