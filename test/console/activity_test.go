package console

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/test/internal/rig"
)

// checkActivity uses the traffic of TestDiagnosis.
func checkActivity(b *browser) {
	b.open("topics")
	b.click("In")
	b.see(`orders .*[1-9][\d.]*/s [1-9][\d.]*/s [1-9].* refunds`)
	b.picture("topics")
	b.click("In")
	b.see("refunds .* orders")
	b.click("orders")
	b.see("Messages in [1-9].* Messages out [1-9].* Lag [1-9]")
	b.open("groups")
	b.click("Members")
	b.see("Topics mailer 2 online")
	b.open("cluster")
	b.click("broker-a")
	b.see("master single", "No election is known")
	b.open("group?group=reports")
	b.click("中文")
	b.see("消费速度低于生产速度", "这些队列每秒到达 [1-9]", "消费完成速率 [1-9]", "投递速率")
	b.click("English")
}

func TestHandover(t *testing.T) {
	port, dir := freePorts(t), t.TempDir()
	c, controller := newSite(t, rig.Local(port+1)), rig.Local(port+2)
	require.NoError(t, os.WriteFile(dir+"/namesrv.conf", fmt.Appendf(nil, `bindAddress=127.0.0.1
listenPort=%d
httpListenAddr=%s
enableControllerInNamesrv=true
controllerDLegerGroup=main
controllerDLegerPeers=n0-%s
controllerDLegerSelfId=n0
controllerStorePath=%[4]s/controller
kvConfigPath=%[4]s/kv.json
`, port+1, rig.Local(port), controller, dir), 0o600))
	serve(t, port, "namesrv", "-c", dir+"/namesrv.conf")
	first := c.addBroker("enableControllerMode=true", "controllerAddr="+controller)
	c.addBroker("enableControllerMode=true", "controllerAddr="+controller)
	c.AwaitAdmin("broker get broker-a", "slave .* in sync")
	c.Admin("message send orders x --create")
	b := browse(t, "http://"+rig.Local(port)+"/#replicas?name=broker-a")
	b.see("master in sync", "slave in sync .* 0 B Hand over")
	b.see("broker-a: a failover can lose acknowledged messages.*haAckRule=majority")
	b.click("中文")
	b.see("故障切换可能丢失已确认的消息；请设置 haAckRule=majority")
	b.click("English")
	b.see("Hand over")
	slave := b.eval(`return root.querySelector('tbody tr:nth-child(2) code').innerText`)
	b.click("Hand over")
	b.see("hand the master's role to " + slave)
	b.click("Confirm")
	b.see(slave+" master", `Log offset 2 [\d-]+ [\d:]+ `+slave+` [\d,]+ 1 [\d-]+ [\d:]+ 127`)
	b.picture("replicas")
	require.Contains(t, c.Admin("broker promote broker-a "+slave), "nothing to change")

	require.NoError(t, first.Kill())
	c.AwaitAdmin("broker get broker-a", `master .* disconnected .*\n.* 1 +127\S+ +unregistered`)
	b.open("replicas?name=broker-a")
	b.see(`master disconnected .* 127\S+ unregistered Recent elections`)
}

// A real gap takes minutes, so the test adds warnings to the answer. The translation ties them to the server's texts.
func TestAGapInTheHistory(t *testing.T) {
	c := standalone(t)
	c.Admin("topic create orders")
	c.Admin("group create billing")
	b := browse(t, c.url)
	b.click("中文")
	b.see("English")
	b.eval(`const real = fetch, warnings = ['broker-c keeps no history',
			'the history lacks the share of broker-b for 7 minutes: it is new or has restarted'];
		const phrases = {[warnings[1]]: {args: ['broker-b', '7'],
			id: 'the history lacks the share of {} for {} minutes: it is new or has restarted'}};
		window.fetch = (url, post) => real(url, post).then(async r =>
			url.includes('cluster/history') ? Response.json({...await r.json(), warnings, phrases}) : r)`)
	for _, page := range []string{"cluster", "topic?topic=orders", "group?group=billing"} {
		b.open(page)
		b.see("历史数据缺少 broker-b 的 7 分钟")
		require.NotContains(t, b.eval(`return root.innerText`), "broker-c")
	}
}
