package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"skylark/config"
	"skylark/internal/nearest"
	"skylark/internal/networks"
)

// SettingSpec is a setting in a manifest.
type SettingSpec struct {
	Name  string  `json:"key" yaml:"name" arg:"KEY"`
	Value *string `json:"value" yaml:"value" arg:"VALUE"`
	// Brokers are names or the addresses of single replicas.
	Brokers []string `json:"brokers,omitempty" yaml:"brokers,omitempty,flow"`
}

// manifestKeys are the settings that belong with topics and groups. The others describe a machine.
var manifestKeys = []string{keyLogBytes, keyAnyHour, "networkAddrs", "masterAddrs", "proxyProtocolTrustedNetworks",
	"userMaxConnections", "userMaxSendBytes", "userMaxSendRate"}

// exportSettings lists those that are switched on. An address always names its replicas, so that it reaches no other
// cluster. A setting that deletes messages always names its brokers, since name servers forget one that is down.
func (s *Session) exportSettings(ctx context.Context) (specs []SettingSpec) {
	own := s.fork() // a slave that is down leaves no gap in topics and groups
	answers, err := own.allSettings(ctx)
	warnings, partial := own.Warnings()
	if err != nil {
		s.warnf("the settings are left out: %v", err)
	} else if len(warnings) > 0 {
		s.warnf("some settings are left out: %s", warnings[0])
	}
	names := map[string]bool{}
	for _, r := range answers {
		names[cmp.Or(r.Broker.Name, r.Broker.Addr)] = true
	}
	for _, key := range manifestKeys {
		holders := map[string][]string{}
		for _, r := range answers {
			if value := r.Value[key]; value != "" && value != "0" && value != "false" {
				holders[value] = append(holders[value], r.Broker.Addr)
			}
		}
		for _, value := range slices.Sorted(maps.Keys(holders)) {
			spec := SettingSpec{key, &value, holders[value]}
			if !partial && len(spec.Brokers) == len(answers) && !strings.HasSuffix(key, "Addrs") {
				if spec.Brokers = nil; key == keyLogBytes || key == keyAnyHour {
					spec.Brokers = sortedKeys(names)
				}
			}
			specs = append(specs, spec)
		}
	}
	return specs
}

// checkSetting tries a value on the settings of a broker.
func checkSetting(current map[string]string, spec *SettingSpec) error {
	values := map[string]string{}
	for _, key := range append([]string{"mappedFileSizeCommitLog"}, manifestKeys...) {
		if current[key] != "" {
			values[key] = current[key]
		}
	}
	values[spec.Name] = *spec.Value
	file, err := config.Parse(new(config.File).Edited(values), "settings")
	if err == nil {
		_, err = config.NewBrokerSet().Load(file)
	}
	return err
}

// brokerNames lists by address what a file may call each replica: its name, or its address in any network.
func (s *Session) brokerNames(ctx context.Context, all []brokerSettings) (map[string][]string, error) {
	names := map[string][]string{}
	for _, r := range all {
		own := slices.Collect(maps.Values(networks.Of(r.Value["networkAddrs"])))
		if slices.Contains(own, r.Broker.Addr) {
			info, err := s.RuntimeInfo(ctx, r.Broker)
			if err != nil {
				return nil, err
			}
			own = append(own, info["defaultAddr"])
		}
		names[r.Broker.Addr] = append(own, r.Broker.Name, r.Broker.Addr)
	}
	return names, nil
}

func (run *application) addSetting(ctx context.Context, line int, spec *SettingSpec) (err error) {
	if !slices.Contains(manifestKeys, spec.Name) {
		return errorf("setting %q is not one of %v%s", spec.Name, manifestKeys, nearest.HintText(spec.Name, manifestKeys))
	}
	if run.settings == nil {
		if run.settings, err = run.s.allSettings(ctx); err == nil {
			run.names, err = run.s.brokerNames(ctx, run.settings)
		}
		if err = cmp.Or(err, run.s.requireComplete()); err != nil {
			return err
		}
	}
	var chosen []brokerSettings
	var known []string
	for _, r := range run.settings {
		names := run.names[r.Broker.Addr]
		known = append(known, names...)
		if len(spec.Brokers) == 0 || slices.ContainsFunc(names, func(n string) bool { return slices.Contains(spec.Brokers, n) }) {
			chosen = append(chosen, r)
		}
	}
	for _, name := range spec.Brokers {
		switch {
		case slices.Contains(known, name):
		case strings.Contains(name, ":"): // the nearest address would be another replica's
			return notFoundf("no broker is registered at %s; start it, or take it out of the file", name)
		default:
			return unknownName("broker", name, known)
		}
	}
	p, err := run.s.planSetting(ctx, chosen, &SettingArgs{spec.Name, spec.Value})
	if err != nil {
		return err
	}
	for i, r := range chosen {
		if _, ours := r.Value[keyLogBytes]; !ours {
			return errorf("%s does not know %s; name the other brokers", r.Broker, spec.Name)
		}
		place := phrasef("setting %s on %s", spec.Name, r.Broker.Addr)
		if err := cmp.Or(run.claim(place, line), checkSetting(r.Value, spec)); err != nil {
			return err
		}
		if r.Value[spec.Name] != *spec.Value {
			r.Value[spec.Name] = *spec.Value // for the checks of later entries
			run.plan.Steps, run.plan.Destructive = append(run.plan.Steps, p.Steps[i]), run.plan.Destructive || p.Destructive
		}
	}
	return nil
}
