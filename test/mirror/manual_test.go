//go:build interop

package mirror

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/test/internal/rig"
)

// procedure is what is left of the sh block in a section of the manual.
type procedure struct {
	*scenario
	lines []string
}

func (s *scenario) procedure(heading string) *procedure {
	text, err := os.ReadFile("../../docs/manual/mirror.md")
	require.NoError(s.t, err)
	block := regexp.MustCompile("(?s)\n## " + heading + "\n.*?```sh\n(.*?)\n```").FindSubmatch(text)
	require.NotNil(s.t, block, heading)
	p := &procedure{s, strings.Split(string(block[1]), "\n")}
	s.t.Cleanup(func() { assert.True(s.t, s.t.Failed() || len(p.lines) == 0, "not tested: %q", p.lines) })
	return p
}

// next returns the next line, which must have a certain command.
func (p *procedure) next(verb string) (line string) {
	require.NotEmpty(p.t, p.lines)
	line, p.lines = p.lines[0], p.lines[1:]
	require.Contains(p.t, line, "mirror "+verb)
	return line
}

func (p *procedure) run(verb string) {
	line := p.next(verb)
	out, warnings := p.shell(p.t, line)
	p.t.Logf("%s %s\n%s%s", time.Now().Format(time.TimeOnly), line, out, warnings)
}

// shell runs a command at the target.
func (s *scenario) shell(t require.TestingT, line string) (out, warnings string) {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-c", `skylark() { "$SKYLARK" "$@"; }; `+line)
	cmd.Env = append(os.Environ(), "SKYLARK="+rig.Binary(s.t), "NAMESRV_ADDR="+s.target.Namesrv, "OLD="+s.source.Namesrv,
		"PASSWORD="+password)
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	require.NoError(t, cmd.Run(), "%s\n%s%s", line, &stdout, &stderr)
	require.NotContains(t, stdout.String()+stderr.String(), password)
	return stdout.String(), stderr.String()
}

type status struct {
	State  string
	Queues []struct {
		Topic    string
		Queue    int32
		CopiedTo codec.QueueOffset
	}
}

// awaitState repeats a status command until it shows a state.
func (s *scenario) awaitState(line, want string) (st status) {
	var out, warnings string
	tick := time.Tick(time.Second) // each look starts a process
	eventually(s.t, "the mirror is "+want, func(c *assert.CollectT) {
		<-tick
		out, warnings = s.shell(c, line+" --queues -o json")
		require.NoError(c, json.Unmarshal([]byte(out), &st))
		require.Equal(c, want, st.State, "%s%s", out, warnings)
	})
	if want == "finished" {
		assert.Empty(s.t, warnings)
	}
	return st
}
