package config

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

var setMakers = map[string]func() *Set{"broker": NewBrokerSet, "namesrv": NewNamesrvSet, "controller": NewControllerSet,
	"proxy": NewProxySet}

func allSets() map[string]*Set {
	sets := map[string]*Set{}
	for name, newSet := range setMakers {
		sets[name] = newSet()
	}
	return sets
}

// otherValue returns a valid value that differs from the field's present one.
func otherValue(obj any, f *field) string {
	now := f.get(obj)
	switch {
	case f.one != nil:
		return f.one[(slices.Index(f.one, now)+1)%len(f.one)]
	case f.kind == reflect.Bool:
		return strconv.FormatBool(now == "false")
	case f.kind == reflect.String:
		return now + "host:1"
	case f.kind == reflect.Float64:
		return "0.5"
	}
	n, _ := strconv.Atoi(now)
	return strconv.Itoa(n + 1)
}

func TestEveryKeyWithoutEffectIsNamed(t *testing.T) {
	seen := map[string]servers{}
	for _, d := range declarations {
		for key := range strings.FieldsSeq(d.keys) {
			require.Zero(t, seen[key]&d.in, "%s is declared twice", key)
			for name, set := range allSets() {
				obj, f := set.next.field(key)
				if f == nil || d.in&set.server == 0 {
					continue
				}
				seen[key] |= set.server
				if name == "namesrv" {
					set.Override("enableControllerInNamesrv", "true")
				}
				value := otherValue(obj, f)
				warnings, err := set.Load(mustParse(t, key+"="+value))
				switch {
				case d.effect == unsupported:
					require.NoError(t, err)
					require.Len(t, warnings, 1, key)
					require.Equal(t, key, warnings[0].Key)
				default:
					require.NoError(t, err)
					require.Empty(t, warnings)
					require.Equal(t, []string{key}, set.IrrelevantKeys())
				}
			}
			require.NotZero(t, seen[key]&d.in, "no server has the key %s", key)
		}
	}
}

func TestDumpsOfJavaBrokersLoad(t *testing.T) {
	for _, version := range []string{"4.9", "5.3"} {
		frame, err := os.ReadFile("../codec/testdata/wire/mqadmin-" + version + "/26-get-broker-config-resp.bin")
		require.NoError(t, err)
		headerBytes := int(frame[6])<<8 | int(frame[7])
		set := NewBrokerSet()
		warnings, err := set.Load(mustParse(t, string(frame[8+headerBytes:])))
		require.NoError(t, err)
		require.True(t, set.Given("aclEnable"))
		require.NoError(t, set.Check(vfs.NewMem()))
		if version == "5.3" {
			require.NotContains(t, fmt.Sprint(warnings), "not supported")
		}
	}
}

func TestUnseenDataIsRefused(t *testing.T) {
	f := func(key, value, dir string) {
		t.Helper()
		set, disk := NewBrokerSet(), vfs.NewMem()
		_, err := set.Load(mustParse(t, "storePathRootDir=/s\n"+key+"="+value))
		require.NoError(t, err)
		require.NoError(t, disk.MkdirAll(dir))
		require.NoError(t, set.Check(disk))
		require.NoError(t, vfs.WriteFileAtomic(disk, dir+"/data", nil, false))
		require.ErrorContains(t, set.Check(disk), key+"="+value+": not supported: the data in "+dir)
	}
	f("configManagerVersion", "v2", "/s/config/rdb")
	f("storeType", "defaultRocksDB", "/s/config/consumerOffsets")
	f("popConsumerKVServiceEnable", "true", "/s/kvStore")
}

func TestRemovingASettingDoesNotHideItsData(t *testing.T) {
	f := func(want string, dirs ...string) {
		t.Helper()
		set, disk := NewBrokerSet(), vfs.NewMem()
		_, err := set.Load(mustParse(t, "storePathRootDir=/s"))
		require.NoError(t, err)
		for _, dir := range dirs {
			require.NoError(t, set.Check(disk))
			require.NoError(t, disk.MkdirAll("/s/"+dir+"/0"))
		}
		require.ErrorContains(t, set.Check(disk), want+". To go on:\n    # run the Java broker with ")
		require.NoError(t, vfs.WriteFileAtomic(disk, "/s/queueCheckpoint", nil, false))
		require.NoError(t, set.Check(disk), "a release has already run on it")
	}
	f("popped messages in RocksDB", "kvStore")
	f("open transactions in RocksDB", "rocksdbstore", "consumequeue/RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC")
}
