package ops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/wording"
)

func TestPhrasesKeepArgumentsApart(t *testing.T) {
	s, cause := NewSession(Target{}), errorf("%d%% read: %w", 5, io.EOF)
	require.ErrorIs(t, cause, io.EOF)
	s.missing(cause)
	s.textf("set %s=%s", "a=b", "c")
	require.Equal(t, map[string]Phrase{
		"5% read: EOF":    {ID: "{}% read: {}", Args: []string{"5", "EOF"}},
		"set a=b=c":       {ID: "set {}={}", Args: []string{"a=b", "c"}},
		`"x; y" is wrong`: {ID: "{} is wrong", Args: []string{`"x; y"`}},
	}, s.Phrases(Invalidf("%q is wrong", "x; y")))
}

func TestACountOfOneHasASingularAndTheSameID(t *testing.T) {
	for format, want := range map[string]string{
		"reset %s in %d queues":      "reset 1 queues in 1 queue",
		"%s: %d unread messages":     "1 queues: 1 unread message",
		"%s: %d dead letters, 1 day": "1 queues: 1 dead letter, 1 day",
		"%s: %d messages are ahead":  "1 queues: 1 message is ahead",
		"%s: queue %d holds topics":  "1 queues: queue 1 holds topics",
	} {
		s := NewSession(Target{})
		require.Equal(t, want, s.textf(format, "1 queues", 1))
		many := s.textf(format, "1 queues", 11)
		require.Equal(t, fmt.Sprintf(format, "1 queues", 11), many)
		require.Equal(t, s.Phrases(nil)[many].ID, s.Phrases(nil)[want].ID)
	}
	var d Diagnosis
	require.Equal(t, "1 message waits behind 100%", d.add(BlockedKeys, nil, "{0} messages wait behind {1}", 1, "100%").Detail)
}

func TestPhrasesRepeatAnIndexedArgument(t *testing.T) {
	require.Equal(t, map[string]Phrase{
		`a has b; add "a" b`: {ID: "{} has {}; add {} {}", Args: []string{"a", "b", `"a"`, "b"}},
	}, NewSession(Target{}).Phrases(Invalidf("%s has %s; add %[1]q %s", "a", "b")))
}

func TestPhrasesFollowWrappedAndJoinedErrors(t *testing.T) {
	err := errors.Join(fmt.Errorf("%w", errorf("%s: %w", "b", Invalidf("line %d", 1))), io.EOF)
	require.Equal(t, map[string]Phrase{
		"b: line 1\nEOF": {ID: "{}\n{}", Args: []string{"b: line 1", "EOF"}},
		"b: line 1":      {ID: "{}: {}", Args: []string{"b", "line 1"}},
		"line 1":         {ID: "line {}", Args: []string{"1"}},
	}, NewSession(Target{}).Phrases(err))
}

func TestEveryStepOfALargePlanHasPhrases(t *testing.T) {
	s, p := NewSession(Target{Direct: "h:1"}), &Plan{}
	for i := range 2000 {
		p.add(Broker{Addr: s.Direct}.String(), s.textf("step %d", i),
			func(context.Context) (string, error) { return "", Invalidf("failure %d", i) })
	}
	err := p.Run(t.Context(), nil)
	require.EqualError(t, err, "failure 0")
	require.Equal(t, Invalid, KindOf(err))
	all := s.Phrases(err)
	for _, step := range p.Steps {
		require.Equal(t, []string{"broker {}", "step {}", "failure {}"},
			[]string{all[step.Server].ID, all[step.Action].ID, all[step.Note].ID})
	}
}

func TestPhrasesLeaveOutRefusalsThatNoTextQuotes(t *testing.T) {
	s, req := NewSession(Target{}), codec.NewRequest(codec.ReqGetBrokerConfig)
	req.Flag |= wording.Flag
	for _, name := range []string{"a", "b"} {
		why := errorf("no %s", name)
		s.keepPhrases(req, wording.Attach(req, codec.NewResponse(req, codec.RespSystemError, why.Error()), why))
	}
	require.Empty(t, s.Phrases(nil))
	all := s.Phrases(errorf("broker: %s", "GET_BROKER_CONFIG answered SYSTEM_ERROR (1): no a"))
	require.Len(t, all, 3)
	require.Equal(t, "no {}", all["no a"].ID)
}
