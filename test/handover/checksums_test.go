//go:build interop

package handover

import (
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/test/internal/rig"
)

// withChecksums runs a scenario in which both brokers write and verify the checksum of the whole record. Java
// cuts its log at a record whose checksum is wrong or missing, which the scenario would notice.
func withChecksums(scenario func(*relay)) func(*relay) {
	return func(r *relay) {
		r.d.props["enabledAppendPropCRC"], r.d.props["forceVerifyPropCRC"] = "true", "true"
		scenario(r)
		r.d.requireChecksums(r.t)
		out, err := exec.CommandContext(r.t.Context(), rig.Binary(r.t), "store", "verify", "-quiet", "-c",
			r.d.skylarkConf(r.t, r.d.port), r.d.store()).CombinedOutput()
		require.NoError(r.t, err, "%s", out)
	}
}

// requireChecksums checks that one formula gives the last bytes of every record, whoever wrote it.
func (d *directory) requireChecksums(t *testing.T) {
	files, err := filepath.Glob(d.store("commitlog", "0*"))
	require.NoError(t, err)
	topics := map[string]int{}
	for _, file := range files {
		b, err := os.ReadFile(file)
		require.NoError(t, err)
		for size, magic := codec.RecordSize(b); size > 0 && magic != codec.MagicBlank; {
			rec, err := codec.ParseRecord(b, true)
			require.NoError(t, err)
			digits := fmt.Appendf(nil, "%010d", crc32.ChecksumIEEE(b[:size-20])&0x7FFFFFFF)
			slices.Reverse(digits)
			require.Equal(t, "__CRC32#\x01"+string(digits)+"\x02", string(b[size-20:size]), "at %d", rec.PhyOffset)
			topics[string(rec.Topic)]++
			b = b[size:]
			size, magic = codec.RecordSize(b)
		}
	}
	require.NotEmpty(t, topics)
	t.Log("records with checksums:", topics)
}
