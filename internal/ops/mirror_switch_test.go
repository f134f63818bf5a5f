package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
)

func TestSwitchKeepsTheOrderOfBrokerNames(t *testing.T) {
	part := func(source, target string) Answer[*insight.Mirror] {
		return Answer[*insight.Mirror]{Broker{Name: target}, &insight.Mirror{Spec: insight.MirrorSpec{Broker: source},
			Referral: &referral.Referral{Stage: referral.AtSource}}}
	}
	all := []Answer[*insight.Mirror]{part("a", "x"), part("b", "y")}
	order, err := switchOrder(all, all)
	require.NoError(t, err)
	require.Equal(t, []Answer[*insight.Mirror]{all[1], all[0]}, order)
	_, err = switchOrder(all, all[:1])
	require.ErrorContains(t, err, "ordered keys")

	source := &insight.MirrorReport{Brokers: []string{"a", "b"}}
	require.ErrorContains(t, checkRoutedNames(source, nil, map[string]string{"x": "b", "y": "a"}), "changes the order")
	require.ErrorContains(t, checkRoutedNames(source, nil, map[string]string{"x": "a"}), "counterpart for b")
	require.ErrorContains(t, checkRoutedNames(source, []Broker{{Name: "b"}}, map[string]string{"b": "a", "c": "b"}), "collide")
}
