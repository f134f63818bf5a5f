package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// workingKeys sorts the keys that work in a server by what a remote change does: "live", "restart" or "fixed".
func workingKeys(set *Set) map[string][]string {
	out := map[string][]string{}
	for _, obj := range set.next {
		for _, f := range schemaOf(obj).fields {
			if last, _ := set.next.field(f.key); last != obj || declared(f.key, set.server).effect != works {
				continue
			}
			change := "restart"
			if set.forbidden([]string{f.key}, nil) != nil {
				change = "fixed"
			} else if f.live {
				change = "live"
			}
			out[change] = append(out[change], f.key)
		}
	}
	for _, keys := range out {
		slices.Sort(keys)
	}
	return out
}

// readOnceByJava are the keys that RocketMQ 5.3.3 uses only while it starts, besides pool sizes and exporters.
const readOnceByJava = `bindAddress bitMapLengthConsumeQueueExt brokerHeartbeatInterval checkCRCOnRecover enableDetailStat
	expectConsumerNumUseFilter flushConsumerOffsetInterval flushDelayOffsetInterval maxErrorRateOfBloomFilter maxHashSlotNum
	maxIndexNum maxTopicLength messageDelayLevel messageIndexSafe msgTraceTopicName registerNameServerPeriod
	serverSocketBacklog serverSocketRcvBufSize serverSocketSndBufSize skipPreOnline syncBrokerMemberGroupPeriod
	syncBrokerMetadataPeriod syncControllerMetadataPeriod timerRollWindowSlot timerWarmEnable traceTopicEnable
	usePIDColdCtrStrategy mappedFileSizeTimerLog transientStorePoolSize channelExpiredTimeout storeType
	fetchNamesrvAddrByAddressServer fetchNamesrvAddrInterval updateNameServerAddrPeriod
	compactionMappedFileSize compactionScheduleInternal enableCompaction maxOffsetMapSize tieredStoreDeleteFileInterval
	enabledAppendPropCRC`

// A key of Java's needs a restart only if it does so there, or if the manual names it as a difference.
func TestKeysThatJavaRereadsAreLive(t *testing.T) {
	page, err := os.ReadFile("../docs/manual/configuration.md")
	require.NoError(t, err)
	_, differences, _ := strings.Cut(string(page), "### Keys that RocketMQ rereads")
	differences, _, _ = strings.Cut(differences, "\n## ")
	set, pool := NewBrokerSet(), regexp.MustCompile(`Pool(Nums|QueueCapacity)$|^metric`)
	keys := workingKeys(set)
	for _, key := range keys["restart"] {
		obj, _ := set.next.field(key)
		if _, own := obj.(*OwnConfig); own || pool.MatchString(key) || slices.Contains(strings.Fields(readOnceByJava), key) {
			continue
		}
		if !strings.Contains(differences, "`"+key+"`") {
			t.Errorf("%s needs a restart: make it live, or list it", key)
		}
	}
	for _, key := range keys["live"] {
		require.NotContains(t, differences, "`"+key+"`")
	}
}

func TestPathsAndSecuritySettingsAreFixed(t *testing.T) {
	sensitive := regexp.MustCompile(`Path|Home$|^tls\.|TLS|^acl|[aA]uth|BlackList|PlugIn`)
	for name, set := range allSets() {
		for _, obj := range set.next {
			for _, f := range schemaOf(obj).fields {
				if f.secret || sensitive.MatchString(f.key) {
					_, err := set.Apply(map[string]string{f.key: otherValue(obj, &f)}, nil)
					require.ErrorAs(t, err, new(*ForbiddenError), "%s: %s", name, f.key)
				}
			}
		}
	}
}

func TestLiveValuesMustFitTheRunningOnes(t *testing.T) {
	set := NewBrokerSet()
	before := set.Snapshot()
	_, err := set.Apply(map[string]string{"enableControllerMode": "true", "controllerAddr": "c:1", "totalReplicas": "3",
		"haAckRule": "majority"}, nil)
	require.ErrorContains(t, err, "haAckRule")
	require.Same(t, before, set.Snapshot())

	_, err = set.Apply(map[string]string{"totalReplicas": "3"}, nil)
	require.NoError(t, err)
	require.Equal(t, 3, set.Snapshot().Store.TotalReplicas)
	require.Equal(t, 1, before.Store.TotalReplicas, "a snapshot never changes")
}
