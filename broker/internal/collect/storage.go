package collect

import (
	"net"
	"strconv"
	"strings"

	"skylark/broker/stats"
	"skylark/codec"
	"skylark/ha"
	"skylark/internal/metrics"
	"skylark/internal/networks"
	"skylark/store/timer"
)

func (c *collector) onDisk() metrics.Node {
	return c.With("storage_type", "local").With("storage_medium", "disk")
}

func (c *collector) storage() {
	n, end := c.onDisk(), c.Store.MaxPhyOffset()
	bytes := func(name, help string, v int64) { n.Gauge(name, help).In("bytes").Add(max(v, 0)) }
	if disk, err := c.FS.Usage(c.Config.Store().StorePathRootDir); err == nil {
		bytes("rocketmq_storage_size", "Used bytes of the store's file system.", int64(disk.UsedBytes))
	}
	bytes("rocketmq_storage_flush_behind_bytes", "Bytes of the log that are not flushed.", int64(end-c.Store.FlushedWhere()))
	bytes("rocketmq_storage_dispatch_behind_bytes", "Bytes of the log that are in no queue.", c.Store.DispatchBehindBytes())
	if oldest := c.Store.EarliestMessageTime(); oldest > 0 {
		n.Gauge("rocketmq_storage_message_reserve_time", "Age of the oldest message in milliseconds.").In("milliseconds").
			Add(max(c.now-oldest, 0))
	}
	c.Gauge("skylark_commitlog_bytes", "Length of the log.").Add(int64(end - max(c.Store.MinPhyOffset(), 0)))
	used := c.Gauge("skylark_disk_used_ratio", "Used share of a file system, from 0 to 1.", "files")
	c.fromInfo("commitLogDiskRatio", used, "commitlog")
	c.fromInfo("consumeQueueDiskRatio", used, "consumequeue")
}

func (c *collector) damage() {
	c.diverged()
	c.fromInfo("damagedRecords", c.Counter("skylark_damaged_records_total", "Damaged records that were found."))
	c.fromInfo("restoredLogBytes", c.Counter("skylark_restored_log_bytes_total", "Bytes of the log restored from a replica."))
	c.fromInfo("rebuiltQueueEntries", c.Counter("skylark_rebuilt_queue_entries_total", "Queue entries rebuilt from the log."))
	c.fromInfo("scrubPasses", c.Counter("skylark_scrub_passes_total", "Complete checks of the store."))
	c.fromInfo("waitingMessagesLost", c.Counter("skylark_waiting_messages_lost_total", "Messages deleted before delivery."))
}

func (c *collector) archives() {
	failing := c.Gauge("skylark_archive_failing", "1 while compaction or tiered storage fails.", "archive")
	size := c.Gauge("skylark_archive_bytes", "Size of the compacted or tiered segments.", "archive")
	damaged := c.Counter("skylark_archive_damaged_blocks_total", "Reads that met a damaged segment.", "archive")
	for _, kind := range []string{"compacted", "tiered"} {
		failing.Flag(strings.HasPrefix(c.info[kind+"State"], "failing"), kind)
		c.fromInfo(kind+"Bytes", size, kind)
		damaged.Add(0, kind)
		c.fromInfo(kind+"DamagedBlocks", damaged, kind)
	}
}

func (c *collector) timer() {
	t := c.Delivery.Engines().Timer
	if t == nil {
		return
	}
	n, st := c.onDisk(), t.Status()
	c.byTopic(stats.TimerEnqueued, n.Counter("rocketmq_timer_enqueue_total", "Messages that entered the wheel.", "topic"),
		n.Histogram("rocketmq_delay_message_latency", "Delay in seconds.", bounds(stats.TimerEnqueued), "topic").In("seconds"))
	c.byTopic(stats.TimerDequeued, n.Counter("rocketmq_timer_dequeue_total", "Messages that left the wheel.", "topic"))
	if c.Self.DeliveryPaused() { // the master has the same messages, and delivers them
		return
	}
	n.Gauge("rocketmq_timer_enqueue_lag", "Timed messages that are not in the wheel yet.").Add(st.OffsetBehind)
	n.Gauge("rocketmq_timer_enqueue_latency", "Milliseconds that the oldest has waited for the wheel.").In("milliseconds").
		Add(c.age(codec.TimerTopic, 0, st.QueueOffset))
	n.Gauge("rocketmq_timer_dequeue_lag", "Timed messages that are overdue.").Add(t.Overdue())
	n.Gauge("rocketmq_timer_dequeue_latency", "Milliseconds by which delivery is late.").In("milliseconds").
		Add(st.ReadBehindMillis)
	waiting := n.Gauge("rocketmq_timing_messages", "Messages in the wheel.", "topic")
	for topic, m := range t.Metrics().TimingCount {
		waiting.Add(m.Count, topic)
	}
	due := n.Gauge("rocketmq_timer_message_snapshot", "Messages due between the previous bound and this.", "timer_bound_s")
	for i, count := range t.Distribution()[:len(timer.DistributionSeconds)] {
		due.Add(count, strconv.FormatInt(timer.DistributionSeconds[i], 10))
	}
}

func (c *collector) replication() {
	c.Gauge("skylark_broker_master", "1 on a master, 0 on a slave.").Flag(!c.Self.IsSlave())
	c.Gauge("skylark_replica_complete", "1 if this replica has all that a master needs.").Flag(c.info["replicaLacks"] == "")
	c.fromInfo("archiveCopyRemainingBytes",
		c.Gauge("skylark_archive_copy_remaining_bytes", "Archived bytes that are still to be copied from other replicas."))
	c.fromInfo("archiveCopiedBytes", c.Counter("skylark_archive_copied_bytes_total",
		"Archived bytes copied from other replicas."))
	c.Gauge("skylark_name_servers", "Name servers in the broker's list.").Add(int64(len(c.Registrar.Servers())))
	c.Gauge("skylark_name_servers_registered", "Name servers that have its routes.").Add(int64(c.Registrar.Registered()))
	addrs := c.Gauge("skylark_broker_address_info", "1 for each of networkAddrs and masterAddrs.", "kind", "network", "address")
	for kind, list := range map[string]string{"replica": c.Config.Own().NetworkAddrs, "master": c.Config.Own().MasterAddrs} {
		for network, addr := range networks.Of(list) {
			addrs.Add(1, kind, network, addr)
		}
	}
	if c.Self.IsSlave() {
		return
	}
	inSync := c.Gauge("skylark_replication_in_sync_slaves", "Connected slaves that are in sync.")
	inSync.Add(0)
	lag := c.Gauge("skylark_replication_lag_bytes", "Bytes that a connected slave has not confirmed.", "slave")
	age := c.Gauge("skylark_replication_lag_seconds", "Age of the oldest message that a slave has not confirmed.", "slave")
	for _, s := range c.Cluster.Slaves() {
		name, _, _ := net.SplitHostPort(s.Remote) // the port changes with each connection
		if s.BrokerID > 0 {
			name += "/" + strconv.FormatInt(s.BrokerID, 10)
		}
		inSync.Flag(s.InSync)
		lag.Max(float64(s.Behind), name)
		age.Max(c.unconfirmedSeconds(s), name)
	}
}

func (c *collector) unconfirmedSeconds(s ha.SlaveStatus) float64 {
	if s.Behind > 0 {
		if stored := c.Store.StoreTimeAfter(s.Ack); stored > 0 {
			return float64(c.now-stored) / 1000
		}
	}
	return 0
}
