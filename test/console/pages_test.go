package console

import (
	"fmt"
	"os"
	"regexp"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMessages(t *testing.T) {
	c := standalone(t)
	b := browse(t, c.url)
	b.see("no messages yet", "broker-a .* master single")
	b.picture("empty")
	b.click("Send a test message")
	b.click("Send")
	b.see("Hello, Skylark!", "No group reads this topic")

	const markup = `<img src=x onerror=alert(1)>`
	b.open("tail?topic=demo")
	b.see("Waiting for new messages")
	b.click("Send a test message")
	b.enter("body", `{"id":9007199254740993,"note":"`+markup+`"}`, "tag", "<b>x</b>\u202e", "keys", "order-17")
	b.click("Send")
	b.see("Live tail", regexp.QuoteMeta(markup), `<b>x</b>\\u202e`)

	c.AwaitAdmin("message list demo -k order-17", "order-17")
	b.open("messages")
	b.enter("topic", "demo", "key", "order-17")
	b.click("Search")
	id := b.eval(`return root.querySelector('tbody tr:only-child a').innerText`)
	b.enter("key", "", "to", "2020-01-01T00:00")
	b.click("Search")
	b.see("No message matches")
	b.enter("to", "", "from", "2020-01-01T00:00")
	b.click("Search")
	b.see("Hello, Skylark! .* order-17")
	b.picture("messages")
	b.enter("topic", "", "id", id)
	b.click("Search")
	b.see(`"id": 9007199254740993`, regexp.QuoteMeta(markup))
	require.Equal(t, "0", b.eval(`return root.querySelectorAll('main img, main b').length`))

	c.Admin("message send demo later --delay 1h")
	c.Admin("message send demo maybe -p TRAN_MSG=true -p PGROUP=checkout")
	b.click("Timers")
	b.see(`Due .* demo \w{32} broker-a`)
	b.click("Transactions")
	b.see(`demo \w{32} checkout 0 open`)
	b.click("中文")
	b.see("事务消息", "未决")
}

func TestPurgeAndRetention(t *testing.T) {
	c := standalone(t)
	c.Admin("message send orders x --create")
	c.AwaitAdmin("topic get orders", "messages: +1")
	b := browse(t, c.url+"#topic?topic=orders")
	b.click("Edit")
	b.enter("hours", "2")
	b.click("Save")
	b.see("0 messages will be dropped")
	assert.Equal(t, "true", b.eval(`return root.querySelector('.primary').getBoundingClientRect().bottom <
		root.getBoundingClientRect().bottom`), "Confirm is in sight")
	require.Empty(t, b.eval(`root.querySelector('.primary')
		.dispatchEvent(new MouseEvent('click', {detail: 2, cancelable: true}));
		return root.querySelector('form').ariaBusy`), "a double click confirms nothing")
	b.click("Confirm")
	b.see("Settings .*reserve.time=2 Edit")
	b.click("Purge")
	b.click("Preview")
	b.see("1 message will be dropped, 0 of them unread")
	b.click("Confirm")
	c.AwaitAdmin("topic get orders", "messages: +0")
}

func TestLimitsInDialogs(t *testing.T) {
	c := standalone(t, "authenticationEnabled=true", `initAuthenticationUser={"username":"admin","password":"secret"}`)
	b := browse(t, c.url+"#topics")
	submit := func(open, verb string, pairs ...string) {
		b.click(open)
		b.enter(pairs...)
		b.click(verb)
	}
	b.enter("user", "admin", "password", "secret")
	b.click("Log in")
	submit("New topic", "Create", "topic", "orders", "hours", "2", "max.send.rate", "-5")
	b.see(`max\.send\.rate`)
	b.enter("max.send.rate", "50")
	b.click("Create")
	b.see("max.send.rate=50", "reserve.time=2")
	submit("Edit", "Save", "queues", "9")
	b.see("broker-a 9 read", "max.send.rate=50", "reserve.time=2")
	submit("Edit", "Save", "hours", "3", "max.send.rate", "")
	b.see("Settings [^=]*reserve.time=3 Edit")
	submit("Edit", "Save", "hours", "", "max.send.rate", "60")
	b.see("Settings [^=]*max.send.rate=60 Edit")

	b.click("Groups")
	submit("New group", "Create", "group", "billing", "max.receive.rate", "70")
	b.see("Retries before a message is dead 16")
	for i, step := range [][2]string{{"70", "70"}, {"70", ""}, {"", ""}} {
		b.click("Edit")
		require.Equal(t, step[0], b.eval(`return root.querySelector('[name="max.receive.rate"]').value`))
		b.enter("maxRetries", fmt.Sprint(i+2), "max.receive.rate", step[1])
		b.click("Save")
		b.see(fmt.Sprint("Retries before a message is dead ", i+2))
	}

	b.open("users?search=shop")
	submit("New user", "Save", "user", "shop", "password", "sesame", "max.send.rate", "80", "max.connections", "unlimited")
	b.see("Active max.connections=unlimited, max.send.rate=80 broker-a")
	submit("Edit", "Save", "disabled", "")
	b.see("Disabled max.connections=unlimited, max.send.rate=80 broker-a")
	submit("Edit", "Save", "max.connections", "", "max.send.bytes", "9000")
	b.see("Disabled max.send.bytes=9000, max.send.rate=80 broker-a")
	submit("Edit", "Save", "max.send.rate", "", "max.send.bytes", "")
	b.see("Disabled broker-a")
}

func TestTopicsGroupsAndSettings(t *testing.T) {
	c := standalone(t)
	b := browse(t, c.url+"#topics")
	b.click("New topic")
	b.enter("topic", "or ders", "queues", "2")
	b.click("Create")
	b.see("illegal characters")
	b.enter("topic", "orders")
	b.click("Create")
	b.click("Edit")
	b.enter("queues", "3")
	b.click("Save")
	b.see("broker-a 3 read and write")
	b.picture("topic")
	c.Admin("message send orders x -q 0")
	c.AwaitAdmin("topic get orders", "messages: +1")

	b.click("Groups")
	b.click("New group")
	b.enter("group", "billing")
	b.click("Create")
	b.click("Edit")
	b.enter("maxRetries", "3")
	b.click("Save")
	b.see("Retries before a message is dead 3")
	b.click("Reset offsets")
	b.enter("topic", "orders", "to", "latest")
	b.click("Preview")
	b.see("and 1 skipped", "0 → 1")
	b.picture("reset")
	require.NotContains(t, c.Admin("group get billing"), "orders", "a preview changes nothing")
	b.click("Confirm")
	b.see("orders broker-a 0 1 0")
	b.click("Delete")
	b.click("Confirm")
	b.see("No consumer group yet")

	b.open("topic?topic=ordres")
	b.see("did you mean orders")
	b.open("topic?topic=orders")
	b.click("Delete")
	b.click("Cancel")
	c.Admin("topic get orders")
	b.click("Delete")
	b.click("Confirm")
	b.see("No topic yet")
	b.click("Import")
	b.enter("manifest", "topics: [{name: imported}, {name: a}, {name: b}, {name: c}, {name: d}, {name: e}, {name: f}]")
	b.click("Preview")
	require.Equal(t, "0", b.eval(`const e = root.querySelector('.scroll'); return e.scrollHeight - e.clientHeight`),
		"pixels of the plan that are hidden above Confirm")
	b.click("Confirm")
	b.see("imported 8 read and write")

	b.open("settings?search=maxTopicNum")
	b.click("Edit")
	b.enter("value", "96")
	b.click("Save")
	b.see("maxTopicNum changed .* 96")
	b.click("Audit log")
	b.see("UPDATE_BROKER_CONFIG maxTopicNum SUCCESS", "DELETE_TOPIC_IN_BROKER Topic:orders")
}

func TestLoginUsersAndPolicies(t *testing.T) {
	c := standalone(t, "authenticationEnabled=true", "authorizationEnabled=true",
		`initAuthenticationUser={"username":"admin","password":"secret"}`)
	b := browse(t, c.url+"#users")
	logIn := func(user, password string) {
		b.enter("user", user, "password", password)
		b.click("Log in")
	}
	logIn("admin", "wrong")
	b.see("the password is wrong")
	b.picture("login")
	logIn("admin", "secret")
	b.click("New user")
	b.enter("user", "shop", "password", "sesame")
	b.click("Save")
	b.see("shop Policies Active")
	b.open("policies")
	b.click("New policy")
	b.enter("user", "shop", "resource", "Topic:*", "actions", "List, Get")
	b.click("Save")
	b.see(`shop Topic:\* Allow`)

	b.click("Log out admin")
	logIn("shop", "sesame")
	b.click("Topics")
	b.click("New topic")
	b.enter("topic", "mine")
	b.click("Create")
	b.see("shop has no permission")
	b.click("Cancel")

	b.click("Log out shop")
	logIn("admin", "secret")
	b.click("Audit log")
	b.see("shop .* UPDATE_AND_CREATE_TOPIC .* denied")
	b.picture("audit")
	for _, page := range []string{"policies", "users"} {
		b.open(page + "?search=shop")
		b.click("Delete")
		b.click("Confirm")
		b.see("Nothing matches")
	}
}

func TestFailingCluster(t *testing.T) {
	c := standalone(t)
	c.addBroker("brokerId=1", "brokerRole=SLAVE")
	frozen := c.addBroker("brokerName=broker-b", "networkAddrs=vpn=b.invalid:1", "masterAddrs=vpn=m.invalid:1")
	c.AwaitAdmin("cluster list", "broker-b")
	c.Admin("topic create orders")
	c.separateConsole("--timeout", "2s")
	b := browse(t, c.url)
	b.see("master in sync", "slave in sync", "broker-b .* master single")
	b.see("b.invalid:1 vpn", "m.invalid:1 vpn, master", "has no address in the network vpn")

	require.NoError(t, frozen.Signal(syscall.SIGSTOP))
	b.see(`broker-b \(.*\) is unreachable`, "master in sync")
	b.picture("failing")
	require.NoError(t, frozen.Kill())
	b.see("broker-b .* unregistered")
	require.NoError(t, c.process.Kill())
	b.see("no name server .* is reachable")
}

func TestLargeCluster(t *testing.T) {
	c, file := standalone(t), t.TempDir()+"/cluster.yaml"
	var text []byte
	for _, kind := range []string{"topic", "group"} {
		text = fmt.Appendf(text, "%ss:\n", kind)
		for i := range 10_000 {
			text = fmt.Appendf(text, "- name: %s-%04d\n", kind, i)
		}
	}
	require.NoError(t, os.WriteFile(file, text, 0o600))
	c.Admin("apply " + file)
	b := browse(t, c.url+"#topics")
	b.see("1–50 of 10,000")
	b.click("Next")
	b.see("topic-0050", "51–100 of")
	b.picture("large")
	b.click("Groups")
	b.see("group-0000", "of 10,000")
	b.enter("search", "9999")
	b.see("group-9999 offline")
}

func TestTablesFitTheWindow(t *testing.T) {
	const topic = "payment-settlement-events-eu-west"
	c := standalone(t)
	c.Admin("message send " + topic + " SO-4711 --create")
	c.AwaitAdmin("topic get "+topic, "messages: +1")
	b := browse(t, c.url)
	for _, width := range []int64{1360, 390} {
		require.NoError(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(width, 800)))
		for _, page := range []string{"cluster", "topics", "messages?topic=" + topic, "settings", "audit"} {
			b.open(page)
			require.Equal(t, "0", b.eval(`return Math.max(...[document.documentElement, root.querySelector('.scroll')]
				.map(e => e.scrollWidth - e.clientWidth))`), "pixels that %s hides at a width of %d", page, width)
		}
	}
}
