package group

import "math/rand/v2"

const (
	keyValueQueues = "storeType=defaultRocksDB\n"
	// expiring lets old log files go within a second, and, as the production guide does, no others.
	expiring = `deleteAtAnyHour=true
cleanResourceInterval=1000
deleteCommitLogFilesInterval=1
cleanFileForciblyEnable=false
compactionScheduleInternal=5000
compactionMappedFileSize=4096
`
)

// mix is the features that a seed turns on, beside the brokers' settings.
type mix struct {
	limited    bool // the clients work against rate limits
	compaction bool // there is a compacted topic
	reserve    bool // there are busy topics that outlast the log
	byteLimit  bool // log files go by commitLogMaxBytes too
	retirement bool
	orderByKey bool // a group orders by key, changes its scope and is reset
	broadcast  bool // a group broadcasts and is reset
	growth     bool // a topic gets more queues while its consumers are stopped
	switching  bool // a group with retries changes its kind of consumer
	liteTopics bool
	deploying  bool // a group has both an orderly pull consumer and ordered pops
	arriving   bool // consumers start late, without their rights, or as the first broadcaster of their group
	inheriting bool // a broker of another name takes the addresses of members that are down
}

// drawMix decides each feature on its own, so that all combinations occur.
func drawMix(seed uint64) (m mix, settings string, controllers int) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	chance := func(percent int) bool { return rnd.IntN(100) < percent }
	settings, controllers = majority, 3
	if chance(10) {
		settings = allAck
	}
	for _, option := range []struct {
		settings string
		percent  int
	}{{syncFlush, 60}, {guarded, 40}, {suppression, 40}, {balanced, 25}, {tiered, 30}, {keyValueQueues, 20},
		{expiring, 85}, {throttled, 50}} {
		if chance(option.percent) {
			settings += option.settings
		}
	}
	if chance(30) {
		controllers = 1
	}
	m = mix{limited: chance(20), compaction: chance(70), reserve: chance(70), byteLimit: chance(40),
		retirement: chance(30), orderByKey: chance(60), broadcast: chance(60), growth: chance(50),
		switching: chance(35), liteTopics: chance(40), deploying: chance(40), arriving: chance(50),
		inheriting: chance(40)}
	return m, settings, controllers
}
