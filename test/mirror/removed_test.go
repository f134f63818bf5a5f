//go:build interop

package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

func TestQueueThatRocketMQAddsAndRemovesDuringAPause(t *testing.T) {
	const release = "0baa829" // which lists no removed queues either
	for _, version := range []string{javaoracle.Version49, javaoracle.Version55, release} {
		t.Run(version, func(t *testing.T) {
			source, target := twoSites(t)
			if source.kind = version; version == release {
				binary, err := rig.BuildRelease(rig.WorkDir(t), release)
				require.NoError(t, err)
				source.kind, source.binary = skylark, binary
			}
			source.start(props{})
			target.start(props{})
			resize := func(read, write int32) {
				source.do(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: "Orders", ReadQueueNums: read,
					WriteQueueNums: write, DefaultTopic: codec.AutoCreateTopicKey, Perm: 6, TopicFilterType: "SINGLE_TAG"})
			}
			shows := func(text string) {
				eventually(t, text, func(c *assert.CollectT) {
					out, _ := target.TryAdmin("mirror status m") // it fails for a mirror that has stopped
					require.Contains(c, out, text)
				})
			}
			resize(2, 2)
			target.Admin("mirror create m --topics Orders --from " + source.Namesrv)
			shows("copying")
			target.Admin("mirror pause m")
			resize(200, 200)
			for _, queue := range []int32{99, 199} {
				_, err := source.send(source.master(), "Orders", queue, "left behind", nil)
				require.NoError(t, err)
			}
			resize(2, 2)
			target.Admin("mirror resume m")
			shows("topic Orders has messages in removed queues; give it 200 read queues at the source")
			shows("stopped")
			resize(200, 2)
			shows("copying")
			eventually(t, "both are copied", func(c *assert.CollectT) {
				require.Len(c, target.read(c, "Orders", 99), 1)
				require.Len(c, target.read(c, "Orders", 199), 1)
			})

			// This one lies beyond the reach of the quick search.
			target.Admin("mirror pause m")
			resize(1200, 1200)
			_, err := source.send(source.master(), "Orders", 1199, "far behind", nil)
			require.NoError(t, err)
			resize(200, 2)
			target.Admin("mirror resume m")
			shows("give it 1200 read queues at the source")
			resize(1200, 2)
			shows("copying")

			// Only the final search reaches this one.
			target.Admin("mirror pause m")
			resize(2400, 2400)
			_, err = source.send(source.master(), "Orders", 2399, "farthest behind", nil)
			require.NoError(t, err)
			resize(1200, 2)
			target.Admin("mirror resume m")
			shows("copying")
			target.Admin("mirror promote m")
			began := time.Now()
			shows("give it 2400 read queues at the source")
			t.Log("the final search took", time.Since(began))
			resize(2400, 2)
			shows("finished")
			require.Len(t, target.read(t, "Orders", 2399), 1)
			require.Len(t, target.read(t, "Orders", 1199), 1)
		})
	}
}
