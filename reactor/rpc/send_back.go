package rpc

import "skylark/codec"

// dropsIfRefused reports whether req is a send-back of Apache's Go client, whose refusal must stay unanswered. That client
// takes any response for a success and commits the message, which is then never retried. Only after a timeout does it
// keep the message and consume it again. It announces 4.5.2; package client announces a later version.
func dropsIfRefused(req *codec.Command) bool {
	return req.Code == codec.ReqConsumerSendMsgBack && req.Language == codec.LanguageGo && req.Version < codec.Version500
}
