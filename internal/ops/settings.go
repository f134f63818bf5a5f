package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/config"
)

// Setting is the value of a key at one broker.
type Setting struct {
	Broker  string `json:"broker"`
	Address string `json:"address"`
	Key     string `json:"key"`
	Value   string `json:"value"`
}

// DecodeSettings reads a server's settings, which come as lines without escapes.
func DecodeSettings(resp *codec.Command, err error) (map[string]string, error) {
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for line := range strings.Lines(string(resp.Body)) {
		if key, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "="); ok {
			values[key] = value
		}
	}
	return values, nil
}

// SettingRequest builds a request whose body sets one key.
func SettingRequest(code int, key, value string) *codec.Command {
	req := Request(code, nil)
	req.Body = []byte(new(config.File).Edited(map[string]string{key: value}))
	return req
}

// BrokerSettings asks one broker.
func (s *Session) BrokerSettings(ctx context.Context, b Broker) (map[string]string, error) {
	return DecodeSettings(s.Call(ctx, b, Request(codec.ReqGetBrokerConfig, nil)))
}

// SettingArgs name a new value.
type SettingArgs struct {
	Key   string  `json:"key" arg:"KEY"`
	Value *string `json:"value" arg:"VALUE"`
}

// SetSetting changes a key at the selected masters and slaves. A shorter retention needs confirmation.
func (s *Session) SetSetting(ctx context.Context, a *SettingArgs) (*Plan, error) {
	answers, err := s.allSettings(ctx)
	if err = cmp.Or(err, s.requireComplete()); err != nil {
		return nil, err
	}
	return s.planSetting(ctx, answers, a)
}

// brokerSettings are those of one broker.
type brokerSettings = Answer[map[string]string]

func (s *Session) allSettings(ctx context.Context) ([]brokerSettings, error) {
	return Gather(ctx, s, s.Brokers, func(b Broker) (map[string]string, error) { return s.BrokerSettings(ctx, b) })
}

// planSetting plans one step for each of the brokers.
func (s *Session) planSetting(ctx context.Context, answers []brokerSettings, a *SettingArgs) (*Plan, error) {
	_, known := config.NewBrokerSet().Lookup(a.Key) // brokers do not list unset keys
	fallback := keyInfos()[a.Key].Default
	for _, r := range answers {
		if _, listed := r.Value[a.Key]; !listed && !known { // Java would accept and ignore it
			return nil, unknownName("setting", a.Key, slices.Collect(maps.Keys(r.Value)))
		} else if !listed && (fallback != "" && fallback[0] != '$' || areJavas(r.Value) && isOwnKey(a.Key)) {
			return nil, Invalidf("%s does not know %s; select the other brokers", r.Broker, a.Key)
		} else if err := checkForJava(a.Key, r.Value[a.Key], *a.Value); err != nil && areJavas(r.Value) {
			return nil, err
		}
		switch first := answers[0].Broker; {
		case *a.Value == "":
		case a.Key == "networkAddrs" && r.Broker != first:
			return nil, Invalidf("each broker needs its own networkAddrs; select one by its address")
		case a.Key == "masterAddrs" && r.Broker.Name != first.Name:
			return nil, Invalidf("each replica group needs its own masterAddrs; select one by its name")
		}
	}
	if len(answers) == 0 {
		return nil, errNoBroker
	}
	p, req := &Plan{}, SettingRequest(codec.ReqUpdateBrokerConfig, a.Key, *a.Value)
	for _, r := range answers {
		s.countReplicas(ctx, r.Broker.Name, r.Value) // one that is down keeps its old value
		action := s.textf("set %s=%s", a.Key, *a.Value)
		if limits, shorter := shortensLog(r.Value, a.Key, *a.Value); shorter {
			loss, unread := s.previewLogLimits(ctx, r.Broker, &limits)
			// Scripts for earlier releases set the hours without a confirmation.
			p.Destructive, action = p.Destructive || unread || a.Key != keyLogHours, s.textf("%s: %s", action, loss)
		}
		p.addRequest(s, r.Broker, action, req)
	}
	return p, nil
}
