package grpcserver

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
)

// identify reads the client's id and authenticates it.
func (s *Server) identify(c *call, request string, reachesBroker bool) error {
	switch c.key.id = c.metadata("x-mq-client-id"); {
	case strings.TrimSpace(c.key.id) == "":
		return refuse(v2.Code_CLIENT_ID_REQUIRED, "client id cannot be empty: the metadata has no x-mq-client-id")
	case len(c.key.id) > maxClientIDBytes:
		return refuse(v2.Code_BAD_REQUEST, "x-mq-client-id has %d bytes, max is %d", len(c.key.id), maxClientIDBytes)
	case !s.o.Backend.Enforced():
		return nil
	}
	cred, err := parseAuthorization(c.metadata("authorization"), c.metadata("x-mq-date-time"))
	if err != nil {
		return denied(err)
	}
	cred.Method, cred.ReachesBroker, c.key.user = request, reachesBroker, cred.User
	c.Principal, err = s.o.Backend.Authenticate(c.ctx, cred, c.Remote)
	if e, ok := errors.AsType[*backend.Error](err); ok && e.Code == codec.RespServiceNotAvailable {
		return err // the users cannot be read now
	}
	if err != nil && cred.User == "" {
		err = fmt.Errorf("the metadata has no authorization: %w", err)
	}
	if err == nil && needsConnection(request) {
		return c.conn.users.Admit(access.CallerOf(c.Principal), nil)
	}
	return denied(err)
}

// needsConnection is access.NeedsConnection for the type of a request.
func needsConnection(request string) bool {
	switch strings.TrimPrefix(request, "apache.rocketmq.v2.") {
	case "SendMessageRequest", "ReceiveMessageRequest", "HeartbeatRequest":
		return true
	}
	return false
}

// parseAuthorization reads "MQv2-HMAC-SHA1 Credential=user/region/service, SignedHeaders=x-mq-date-time, Signature=hex".
func parseAuthorization(header, dateTime string) (cred backend.Credentials, err error) {
	if header == "" {
		return cred, nil
	}
	if dateTime == "" {
		return cred, errors.New("the metadata has an authorization, but no x-mq-date-time")
	}
	_, items, _ := strings.Cut(header, " ")
	for item := range strings.SplitSeq(items, ",") {
		switch key, value, _ := strings.Cut(strings.TrimSpace(item), "="); key {
		case "Credential":
			cred.User, _, _ = strings.Cut(value, "/")
		case "Signature":
			cred.Signature, err = hex.DecodeString(value)
		}
	}
	if err != nil || cred.User == "" || len(cred.Signature) == 0 {
		return cred, errors.New("the authorization in the metadata needs a Credential and a hexadecimal Signature")
	}
	cred.Content = []byte(dateTime)
	return cred, nil
}

func denied(err error) error {
	if err == nil {
		return nil
	}
	return refuse(v2.Code_UNAUTHORIZED, "%v", err)
}

func checkTopicName(name string) error {
	if err := codec.ValidateTopic(name); err != nil {
		return refuse(v2.Code_ILLEGAL_TOPIC, "%v", err)
	}
	if codec.IsSystemTopic(name) {
		return refuse(v2.Code_ILLEGAL_TOPIC, "cannot access system topic %s", name)
	}
	return nil
}

func checkGroupName(name string) error {
	if err := codec.ValidateGroup(name); err != nil {
		return refuse(v2.Code_ILLEGAL_CONSUMER_GROUP, "%v", err)
	}
	if codec.IsSystemGroup(name) {
		return refuse(v2.Code_ILLEGAL_CONSUMER_GROUP, "cannot use system consumer group %s", name)
	}
	return nil
}

// The following methods check names, and then the caller's rights.

func (c *call) mayRoute(topic string) error {
	if err := checkTopicName(topic); err != nil || c.Principal == nil {
		return err
	}
	return denied(c.Principal.Route(topic))
}

func (c *call) mayPublish(topic string) error {
	if err := checkTopicName(topic); err != nil || c.Principal == nil {
		return err
	}
	return denied(c.Principal.Publish(topic))
}

func (c *call) mayJoin(group string) error {
	if err := checkGroupName(group); err != nil || c.Principal == nil {
		return err
	}
	return denied(c.Principal.Consume("", group))
}

func (c *call) mayConsume(topic, group string) error {
	if err := cmp.Or(checkTopicName(topic), checkGroupName(group)); err != nil || c.Principal == nil {
		return err
	}
	return denied(c.Principal.Consume(topic, group))
}
