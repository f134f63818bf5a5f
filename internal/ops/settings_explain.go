package ops

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// keysTable is written by `make reference`, with the fields of KeyInfo after each key. Each choice has its own column.
//
//go:embed keys.tsv
var keysTable string

// KeyInfo is what the reference says about a broker's key.
type KeyInfo struct {
	Unit    string `json:"unit,omitempty" table:"optional"`
	Default string `json:"default"`
	// Change is live, restart, file, or none for a key without effect. It is empty for Java and earlier releases.
	Change  string `json:"change,omitempty" table:"optional"`
	Meaning string `json:"meaning,omitempty"`
	// Choices are the only values that the key takes, if it has such a list. Meaning names them too.
	Choices []string `json:"choices,omitempty" table:"-"`
}

const noEffect = "none"

var keyInfos = sync.OnceValue(func() map[string]KeyInfo {
	all := map[string]KeyInfo{}
	for line := range strings.Lines(keysTable) {
		f := strings.Split(strings.TrimRight(line, "\r\n"), "\t")
		all[f[0]] = KeyInfo{f[1], f[2], f[3], f[4], f[5:]}
	}
	return all
})

// ExplainedSetting is a Setting with its meaning.
type ExplainedSetting struct {
	Setting
	// InForce is set while Value waits for a restart.
	InForce *string `json:"inForce,omitempty" table:"optional"`
	// Marks are some of pending-restart, differs (between the brokers) and changed (from the default).
	Marks []string `json:"marks,omitempty" table:"optional"`
	KeyInfo
}

// The marks, the most urgent first.
const markPending, markDiffers, markChanged = "pending-restart", "differs", "changed"

// secretKey matches the keys whose values Java's brokers and clients fail to hide.
var secretKey = regexp.MustCompile(`(?i)password|secret|credentials|initAuthenticationUser|ExporterHeader|socksProxyConfig`)

func hideSecret(key, value string) string {
	if value != "" && value != "{}" && secretKey.MatchString(key) {
		return "******"
	}
	return value
}

// identityKey matches the keys in which brokers are meant to differ.
var identityKey = regexp.MustCompile(`^(broker(Name|Id|IP.|ConfigPath)|dLegerSelfId|storePath.*|.*[lL]isten(Port|Addr)|` +
	`.*dvertiseAddr|networkAddrs|bindAddress|metricsPromExporter(Host|Port)|authConfigPath|readOnlyCommitLogStorePaths)$`)

func (s *Session) explainSettings(ctx context.Context, b Broker) (list []ExplainedSetting, _ error) {
	req := Request(codec.ReqGetBrokerConfig, nil)
	req.Set(insight.FieldDepartures, "true")
	resp, err := s.Call(ctx, b, req)
	values, err := DecodeSettings(resp, err)
	if err != nil {
		return nil, err
	}
	var d insight.Departures
	explains := json.Unmarshal([]byte(resp.Get(insight.FieldDepartures)), &d) == nil
	for key := range keyInfos() {
		if _, listed := values[key]; explains && !listed { // it is not set
			values[key] = ""
		}
	}
	for key, value := range values {
		info, known := keyInfos()[key]
		if !explains && areJavas(values) {
			info.Default = cmp.Or(javaDefaults[key], info.Default)
		}
		e := ExplainedSetting{Setting: Setting{b.Name, b.Addr, key, hideSecret(key, value)}, KeyInfo: info}
		fallback, changed := d.Defaults[key]
		switch {
		case !explains:
			changed = known && value != info.Default && !strings.HasPrefix(info.Default, "$")
			if e.Change = ""; info.Change == noEffect { // Java uses it
				e.Meaning = ""
			}
		case !known:
			changed = true
		case changed:
			e.Default = fallback
		default:
			e.Default = e.Value
		}
		if old, waits := d.InForce[key]; waits && info.Change != noEffect {
			e.InForce, e.Marks = &old, []string{markPending}
		}
		if key == "bitMapLengthConsumeQueueExt" { // every broker computes it
			e.Default = e.Value
		} else if changed {
			e.Marks = append(e.Marks, markChanged)
		}
		list = append(list, e)
	}
	return list, nil
}

// settingsByKey has an entry of each broker that knows a key.
func (s *Session) settingsByKey(ctx context.Context) (map[string][]ExplainedSetting, error) {
	answers, err := Gather(ctx, s, s.Brokers, func(b Broker) ([]ExplainedSetting, error) { return s.explainSettings(ctx, b) })
	byKey := map[string][]ExplainedSetting{}
	for _, r := range answers {
		for _, e := range r.Value {
			byKey[e.Key] = append(byKey[e.Key], e)
		}
	}
	for key, list := range byKey {
		if differs(key, list) {
			for i := range list {
				list[i].Marks = append(list[i].Marks, markDiffers)
			}
		}
	}
	return byKey, err
}

// differs ignores what is meant to differ. Of the roles, only those of the masters should agree.
func differs(key string, list []ExplainedSetting) bool {
	if key == "brokerRole" {
		list = slices.DeleteFunc(slices.Clone(list), func(e ExplainedSetting) bool { return e.Value == "SLAVE" })
	}
	return slices.ContainsFunc(list, func(e ExplainedSetting) bool { return e.Value != list[0].Value }) &&
		!identityKey.MatchString(key)
}

func anyMarked(list []ExplainedSetting, mark string) bool {
	return slices.ContainsFunc(list, func(e ExplainedSetting) bool { return slices.Contains(e.Marks, mark) })
}

// ListSettingsArgs select settings. The search covers keys and meanings.
type ListSettingsArgs struct {
	ListArgs
	All     bool `json:"all" help:"also list the keys that have no effect"`
	Changed bool `json:"changed" help:"only keys that some broker has changed from the default"`
	Differs bool `json:"differs" help:"only keys whose values differ between brokers"`
}

// ListSettings lists the settings of the selected brokers, the marked ones first. A key without effect is left out, unless
// somebody has set it or the search names it.
func (s *Session) ListSettings(ctx context.Context, a *ListSettingsArgs) (*Page[ExplainedSetting], error) {
	byKey, err := s.settingsByKey(ctx)
	var pending, differing, changed, others, hidden []ExplainedSetting
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		switch list := byKey[key]; {
		case !a.matches(key, list[0].Meaning), a.Changed && !anyMarked(list, markChanged),
			a.Differs && !anyMarked(list, markDiffers):
		case anyMarked(list, markPending):
			pending = append(pending, list...)
		case anyMarked(list, markDiffers):
			differing = append(differing, list...)
		case anyMarked(list, markChanged):
			changed = append(changed, list...)
		case a.All, strings.EqualFold(a.Search, key),
			slices.ContainsFunc(list, func(e ExplainedSetting) bool { return e.Change != noEffect }):
			others = append(others, list...)
		default:
			hidden = append(hidden, list...)
		}
	}
	if shown := slices.Concat(pending, differing, changed, others); len(shown) > 0 {
		return pageOf(a.ListArgs, shown), err
	}
	return pageOf(a.ListArgs, hidden), err
}

// KeyArgs name a setting.
type KeyArgs struct {
	Key string `json:"key" arg:"KEY"`
}

// SettingDetail is one key at all selected brokers.
type SettingDetail struct {
	Key string `json:"key"`
	KeyInfo
	Brokers []BrokerValue `json:"brokers"`
}

// BrokerValue is the part of an ExplainedSetting that belongs to its broker.
type BrokerValue struct {
	Broker  string   `json:"broker"`
	Address string   `json:"address"`
	Value   string   `json:"value"`
	InForce *string  `json:"inForce,omitempty" table:"optional"`
	Marks   []string `json:"marks,omitempty" table:"optional"`
}

// GetSetting explains one key.
func (s *Session) GetSetting(ctx context.Context, a *KeyArgs) (*SettingDetail, error) {
	byKey, err := s.settingsByKey(ctx)
	if len(byKey) == 0 {
		return nil, cmp.Or(err, errNoBroker)
	} else if byKey[a.Key] == nil {
		return nil, unknownName("setting", a.Key, slices.Collect(maps.Keys(byKey)))
	}
	d := &SettingDetail{Key: a.Key, KeyInfo: byKey[a.Key][0].KeyInfo}
	for _, e := range byKey[a.Key] {
		d.Brokers = append(d.Brokers, BrokerValue{e.Broker, e.Address, e.Value, e.InForce, e.Marks})
	}
	return d, nil
}

// SettingNames lists the keys that have an effect in a broker.
func SettingNames() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(keyInfos())), func(key string) bool {
		return keyInfos()[key].Change == noEffect
	})
}
