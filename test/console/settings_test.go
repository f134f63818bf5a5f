package console

import (
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/test/internal/rig"
)

func TestSettingsInBothLanguages(t *testing.T) {
	c := standalone(t)
	c.addBroker("brokerName=broker-b", "fileReservedTime=96")
	c.AwaitAdmin("cluster list", "broker-b")
	b := browse(t, c.url+"#settings")
	b.enter("search", "retention")
	b.see("fileReservedTime brokers differ changed Sets the retention time.* 72 h broker-a .* 96 h broker-b .* 72 h at once")
	b.enter("search", "ackMessageThreadPoolNums")
	b.click("Edit")
	b.enter("value", "5")
	b.click("Save")
	b.see("waits for a restart .* 16 in force 5 after a restart")
	b.enter("search", "")
	b.see("A change applies ackMessageThreadPoolNums")
	b.picture("settings")
	b.enter("search", "server")
	require.NotContains(t, b.eval(`return root.innerText`), "no effect")
	b.enter("all", "")
	b.see("serverWorkerThreads .* no effect")

	b.click("中文")
	b.see("默认值")
	b.enter("search", "flushDiskType")
	b.see("可选值：SYNC_FLUSH, ASYNC_FLUSH")
	b.enter("search", "消息保留时间")
	b.click("编辑")
	b.enter("value", "long")
	b.click("保存")
	b.see("应为 .* 之间的整数")
	c.Admin("topic create orders")
	b.open("topic?topic=order")
	b.see(`主题 "order" 不存在；是否应为 orders？`)
	b.open("topic?topic=orders")
	b.click("删除")
	b.see("删除主题 orders 及其消息", "删除 orders 的路由")

	require.NoError(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(390, 800)))
	require.Empty(t, b.eval(`return [...document.querySelectorAll('aside a, aside button')]
		.filter(e => e.getBoundingClientRect().right > 390).map(e => e.innerText)`))
}

func TestSwitchBetweenClusters(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	secured := []string{"authenticationEnabled=true", "authorizationEnabled=true",
		`initAuthenticationUser={"username":"root","password":"secret"}`}
	for name, c := range map[string]*site{"dev": standalone(t, secured...), "prod": standalone(t, secured...)} {
		for _, line := range []string{"context set " + name + " --access-key root --secret-key secret -n " + c.Namesrv,
			"topic create of-" + name + " --timeout 1m --context " + name} {
			out, err := skylark(strings.Fields("admin " + line)...).CombinedOutput()
			require.NoError(t, err, "%s", out)
		}
	}
	port := freePorts(t)
	serve(t, port, "console", "--context", "*", "--listen", rig.Local(port))
	b := browse(t, "http://"+rig.Local(port)+"/#topics")
	for _, step := range [][2]string{{"dev", "prod"}, {"prod", "dev"}} {
		b.see("Log in") // neither the context's password nor the other cluster's login counts
		b.enter("user", "root", "password", "secret")
		b.click("Log in")
		b.see("of-" + step[0])
		b.picture("switch")
		b.enter("context", step[1])
	}
	b.see("of-dev")
}

func TestRemarksAndAuditInChinese(t *testing.T) {
	c := standalone(t, "authenticationEnabled=true", "authorizationEnabled=true",
		`initAuthenticationUser={"username":"root","password":"secret"}`)
	for _, line := range []string{"topic create orders", "user create shop --password sesame"} {
		c.Admin(line + " --access-key root --secret-key secret")
	}
	c.AwaitAdmin("topic create mine --access-key shop --secret-key sesame", "no permission")
	c.AwaitAdmin("topic create mine --access-key shop --secret-key wrong", "signature")
	b := browse(t, c.url+"#audit")
	b.click("中文")
	b.see("English")
	b.enter("user", "root", "password", "secret")
	b.click("登录")
	b.see("用户 shop 无权.*没有匹配的策略", "用户 shop 的签名校验失败", "Topic:orders 成功")

	for where, want := range map[string]string{"a >": "应为值或属性，实际为 表达式的结尾", "a = 'b": "缺少结束引号", "a IN (1)": "应为 字符串"} {
		b.open("messages?topic=orders&where=" + url.QueryEscape(where))
		b.see(want)
	}
	f := func(resource, actions, sources, want string) {
		b.open("policies")
		b.click("新建策略")
		b.enter("user", "shop", "resource", resource, "actions", actions, "sources", sources)
		b.click("保存")
		b.see(want)
	}
	f("orders", "Pub", "", `资源 "orders" 的格式应为`)
	f("Topic:orders", "Eat", "", `操作 "Eat" 无效`)
	f("Topic:orders", "Pub", "office", `"office" 既不是 IP 地址`)
	assert.Regexp(t, `(?s)既不是.*NO_PERMISSION`, b.eval(`return root.innerText`), "the reason comes first")

	b.eval(`import('/i18n.js').then(m => window.said = m.said)`)
	for text, want := range map[string]string{
		"want a number from 1 to 9, or unlimited":          "9 之间的数，或 unlimited",
		`deleteWhen=99: "99" is not an hour from 00 to 23`: "00 到 23 之间",
		`namesrvAddr=mq: "mq" is not host:port`:            "格式应为",
		"the message is illegal, maybe msg body or properties length not matched. " +
			"(store: properties of 40120 bytes, at most 32767)": "^[^a-z]+$",
		"delete topic t and its messages": "^delete topic t and", // only remarks are matched
	} {
		assert.Regexp(t, want, b.eval(`return said(%q)`, text))
	}
	// Matching would take the separator in the argument for the end of a clause.
	b.eval(`import('/api.js').then(m => m.call('topic/list', undefined, {cluster: 'a; b'})).then(r => window.refused = r)`)
	assert.Contains(t, b.eval(`return said(refused.error)`), `集群 "a; b" 不存在`)
	b.eval(`window.refused = null; import('/api.js').then(m => m.call('policy/set', {user: 'root', resource: 'Topic:t',
		actions: ['a: b']})).then(r => window.refused = r)`)
	assert.Contains(t, b.eval(`return said(refused.error)`), `操作 "a: b" 无效`, "the id comes from the broker")
	b.eval(`import('/i18n.js').then(m => window.remember = m.remember)`)
	assert.Equal(t, "嵌套超过 9 层", b.eval(`return said('nested deeper than 9')`), "a text without an id is matched")
	assert.Equal(t, "example a: 主题 t 不存在", b.eval(`remember({
		'example a: Topic t does not exist': {id: 'example {}: {}', args: ['a', 'Topic t does not exist']},
		'Topic t does not exist': {id: 'Topic {} does not exist', args: ['t']}});
		return said('example a: Topic t does not exist')`), "the texts in an untranslated sentence go by their ids")
}

func TestComposedTextsInChinese(t *testing.T) {
	c := standalone(t)
	c.Admin("topic create t --queues 1")
	for range 3 {
		c.Admin("message send t x")
	}
	c.AwaitAdmin("topic get t", "messages: +3")
	for group, offset := range map[string]string{"a": "0", "b": "1", "c": "2", "d": "2", "e": "2", "f": "2"} {
		c.Admin("group create " + group)
		c.Admin("group reset " + group + " t -y --queue 0 --to-offset " + offset)
	}
	b := browse(t, c.url)
	b.click("中文")
	b.see("English")
	f := func(path, args, want string) {
		b.eval(`window.shown = null; Promise.all([import('/api.js'), import('/i18n.js')]).then(async ([{call}, {said}]) => {
			const {error, data} = await call(%q, %s, {dryRun: true});
			window.shown = said(error ?? data.steps[0].action);
		})`, path, args)
		assert.Regexp(t, want, b.eval(`return shown.toString()`))
	}
	f("topic/purge", `{topic: 't'}`,
		"^清空主题 t：丢弃 3 条消息，a 有 3 条未读，b 有 2 条未读，([cde] 有 1 条未读，){3}另有 1 个[^a-z]+$")
	f("topic/purge", `{topic: 't', before: '1h'}`, `^清除主题 t 在 \S+ 之前的消息：丢弃 0 条消息`)
	f("topic/update", `{topic: 't', attributes: {'reserve.time': '1'}}`, `^修改主题 t：\+reserve.time=1；丢弃 0 条消息`)
	f("group/delete", `{group: 'a'}`, "^删除消费组 a 及其位点$")
	f("message/import", `{topic: 't', lines: '{"bod":1}'}`, "^第 1 行不是消息：未知的字段")
	f("apply", `{manifest: 'topics:\n- name: x\n- name: x\n- nme: y'}`,
		`更改：\n第 3 行：第 2 行已有主题 x\n第 4 行：未知的键 "nme"；是否应为 name？$`)
}
