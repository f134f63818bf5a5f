package remoting

import (
	"strconv"

	"skylark/broker/internal/tasks"
	"skylark/reactor/rpc"
)

// pools are Java's executors (BrokerController.initializeResources), by their configuration names.
type pools struct {
	send, pull, litePull, query, heartbeat, clientManage, consumerManage, loadBalance, admin, endTransaction, ack,
	reply *rpc.Pool
	// search is Skylark's own. It has one worker, so that all searches together take at most one core.
	search *rpc.Pool
	// handover is apart from admin, where a lock that is queued behind it would be served only after the role has gone.
	handover *rpc.Pool
}

const maxQueuedSearches = 64

// The second worker refuses handovers while one runs.
const handoverWorkers, maxQueuedHandovers = 2, 64

func (s *Server) createPools() {
	c := s.o.Config.Broker()
	pool := func(name string, workers, capacity int) *rpc.Pool {
		return s.o.Server.NewPool(rpc.PoolOptions{Name: name, Workers: workers, Capacity: capacity})
	}
	s.pools = pools{
		send: s.o.Server.NewPool(rpc.PoolOptions{Name: "sendMessage", Workers: c.SendMessageThreadPoolNums,
			Capacity: c.SendThreadPoolQueueCapacity,
			Stalled:  func() bool { return s.o.Config.Broker().BrokerFastFailureEnable && s.o.PageCacheBusy() }}),
		pull:           pool("pullMessage", c.PullMessageThreadPoolNums, c.PullThreadPoolQueueCapacity),
		litePull:       pool("litePullMessage", c.LitePullMessageThreadPoolNums, c.LitePullThreadPoolQueueCapacity),
		query:          pool("queryMessage", c.QueryMessageThreadPoolNums, c.QueryThreadPoolQueueCapacity),
		search:         pool("searchMessages", 1, maxQueuedSearches),
		handover:       pool("handover", handoverWorkers, maxQueuedHandovers),
		heartbeat:      pool("heartbeat", c.HeartbeatThreadPoolNums, c.HeartbeatThreadPoolQueueCapacity),
		clientManage:   pool("clientManage", c.ClientManageThreadPoolNums, c.ClientManagerThreadPoolQueueCapacity),
		consumerManage: pool("consumerManage", c.ConsumerManageThreadPoolNums, c.ConsumerManagerThreadPoolQueueCapacity),
		loadBalance:    pool("loadBalance", c.LoadBalanceProcessorThreadPoolNums, c.LoadBalanceThreadPoolQueueCapacity),
		admin:          pool("adminBroker", c.AdminBrokerThreadPoolNums, c.AdminBrokerThreadPoolQueueCapacity),
		ack:            pool("ackMessage", c.AckMessageThreadPoolNums, c.AckThreadPoolQueueCapacity),
		reply:          pool("replyMessage", c.ProcessReplyMessageThreadPoolNums, c.ReplyThreadPoolQueueCapacity),
		endTransaction: pool("endTransaction", c.EndTransactionThreadPoolNums, c.EndTransactionPoolQueueCapacity),
	}
}

// Reconfigure applies the current limits on how long a request may be queued.
func (s *Server) Reconfigure() {
	c, p := s.o.Config.Broker(), &s.pools
	for pool, wait := range map[*rpc.Pool]int64{
		p.send:           c.WaitTimeMillsInSendQueue,
		p.pull:           c.WaitTimeMillsInPullQueue,
		p.litePull:       c.WaitTimeMillsInLitePullQueue,
		p.heartbeat:      c.WaitTimeMillsInHeartbeatQueue,
		p.admin:          c.WaitTimeMillsInAdminBrokerQueue,
		p.ack:            c.WaitTimeMillsInAckQueue,
		p.endTransaction: c.WaitTimeMillsInTransactionQueue,
	} {
		if !c.BrokerFastFailureEnable {
			wait = 0
		}
		pool.SetMaxWait(tasks.Millis(wait))
	}
}

// QueuedSends returns the number of requests that wait in the send pool.
func (s *Server) QueuedSends() int { return s.pools.send.Size() }

// Queued returns the number of requests that wait in each pool, under the names of Java's metrics.
func (s *Server) Queued() map[string]int {
	p := &s.pools
	return map[string]int{"send": p.send.Size(), "pull": p.pull.Size(), "lite_pull": p.litePull.Size(), "ack": p.ack.Size(),
		"query_message": p.query.Size(), "client_manager": p.clientManage.Size(), "heartbeat": p.heartbeat.Size(),
		"transaction": p.endTransaction.Size(), "consumer_manager": p.consumerManage.Size(), "admin": p.admin.Size(),
		"reply": p.reply.Size()}
}

// RuntimeInfo adds the state of the pools under Java's names.
func (s *Server) RuntimeInfo(info map[string]string) {
	p := &s.pools
	for name, pool := range map[string]*rpc.Pool{
		"send": p.send, "pull": p.pull, "litePull": p.litePull, "query": p.query, "ack": p.ack,
	} {
		info[name+"ThreadPoolQueueSize"] = strconv.Itoa(pool.Size())
		info[name+"ThreadPoolQueueCapacity"] = strconv.Itoa(pool.Capacity())
		info[name+"ThreadPoolQueueHeadWaitTimeMills"] = strconv.FormatInt(pool.HeadWait().Milliseconds(), 10)
	}
	info["EndTransactionQueueSize"] = strconv.Itoa(p.endTransaction.Size())
	info["EndTransactionThreadPoolQueueCapacity"] = strconv.Itoa(p.endTransaction.Capacity())
}
