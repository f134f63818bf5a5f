//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// TestMqadminOptions compares the real tool's commands and options with the list that package mqadmin is tested against.
func TestMqadminOptions(t *testing.T) {
	program := newWork(t).build(t, client{version: javaoracle.Version55, mainClass: "interop.MqadminOptions",
		sources: []string{"mqadmin-options"}})
	java, err := exec.CommandContext(t.Context(), program[0], program[1:]...).Output()
	require.NoError(t, err)
	listed, err := os.ReadFile("../../tool/internal/mqadmin/testdata/rocketmq-5.5")
	require.NoError(t, err)
	require.Equal(t, string(java), string(listed))
}

// TestMqadminAgrees compares the output of both tools, and has them take turns at moving a static topic. With -target java,
// it moves between a Java broker and Skylark.
func TestMqadminAgrees(t *testing.T) {
	if *flagNamesrv != "" || *flagClients != "" {
		t.Skip("it needs a system of its own, and no -clients")
	}
	w := newWork(t)
	w.settings = liteProperties
	sys := startSystem(t, w)
	t.Setenv("TMPDIR", w.tmp)
	ours := func(line string) string {
		args := strings.Fields("mqadmin " + line + " --timeoutMillis 60000 -n " + sys.Namesrv)
		out, err := exec.CommandContext(t.Context(), rig.Binary(t), args...).CombinedOutput()
		require.NoError(t, err, "%s: %s", line, out)
		return string(out)
	}
	java := func(line string) string {
		out, err := javaoracle.Mqadmin(t.Context(), w.dir, javaoracle.Version55, w.tmp, strings.Fields(line+" -n "+sys.Namesrv)...)
		require.NoError(t, err, out)
		return out
	}
	await := func(line, pattern string) {
		require.Eventually(t, func() bool { return regexp.MustCompile(pattern).MatchString(ours(line)) }, time.Minute,
			50*time.Millisecond, "%s: %s", line, pattern)
	}
	row := strings.Fields(strings.Split(ours("clusterList"), "\n")[1])
	cluster, first := row[0], row[1]
	if *flagTarget == "skylark" {
		ours("updateTopic -t P -a +message.type=LITE -c " + cluster)
		ours("updateSubGroup -g G --attributes +lite.bind.topic=P -c " + cluster)
		for _, line := range []string{"getParentTopicInfo -p P", "getLiteGroupInfo -p P -g G -l a"} {
			assert.Equal(t, strings.Fields(java(line)), strings.Fields(ours(line)))
		}
	}
	exported := func(tool func(string) string) string {
		dir := t.TempDir()
		tool("exportConfigs -f " + dir + " -c " + cluster)
		data, err := os.ReadFile(filepath.Join(dir, "configs.json"))
		require.NoError(t, err)
		return string(data)
	}
	assert.JSONEq(t, exported(java), exported(ours))

	_, port := ports(t)
	sys.Start(rig.Server{Role: "broker", Port: port, Settings: rig.Parse("brokerName=second brokerClusterName=" + cluster +
		" mappedFileSizeCommitLog=16777216 maxHashSlotNum=10000 maxIndexNum=40000")})
	await("clusterList", " second ")
	ours("updateStaticTopic -t S -qn 1 -b " + first)
	for i, tool := range []func(string) string{ours, java, ours, ours} {
		to := []string{"second", first}[i%2]
		tool("remappingStaticTopic -t S -b " + to)
		await("topicRoute -t S", `"bname":\s*"`+to+`",\s*"currIdMap":\s*{\s*"?0`)
		ours("sendMessage -t S -p x -b " + to)
	}
	require.Regexp(t, ` 0 +0 +40001 `, java("topicStatus -t S"))
}
