package mqadmin

import (
	"skylark/client"
	"skylark/codec"
	"skylark/internal/ops"
)

func configCommands() []command {
	return []command{
		{"getBrokerConfig", "Show a broker's settings.", brokerOrCluster, getBrokerConfig},
		{"updateBrokerConfig", "Change a broker's setting.",
			brokerOrCluster + "k:key! v:value! a:updateAllBroker/bool", updateBrokerConfig},
		{"getNamesrvConfig", "Show the name servers' settings.", "", getServerConfig(codec.ReqGetNamesrvConfig)},
		{"updateNamesrvConfig", "Change a setting of the name servers.", "k:key! v:value!",
			updateServerConfig("name server", codec.ReqUpdateNamesrvConfig)},
		{"getControllerConfig", "Show the controllers' settings.", "a:controllerAddress!",
			atControllers(getServerConfig(codec.ReqGetControllerConfig))},
		{"updateControllerConfig", "Change a setting of the controllers.", "a:controllerAddress! k:key! v:value!",
			atControllers(updateServerConfig("controller", codec.ReqUpdateControllerConfig))},
		{"updateKvConfig", "Set a value at the name servers.", "s:namespace! k:key! v:value!",
			changeKV(codec.ReqPutKVConfig, "create or update kv config to namespace success.")},
		{"deleteKvConfig", "Delete a value at the name servers.", "s:namespace! k:key!",
			changeKV(codec.ReqDeleteKVConfig, "delete kv config from namespace success.")},
	}
}

func (c *call) saySettings(server string, resp *codec.Command) {
	settings, _ := ops.DecodeSettings(resp, nil)
	c.say("============%s============", server)
	c.sayPairs("%-50s=  %s", settings)
}

func getBrokerConfig(c *call) error {
	return c.each(c.Brokers, func(b ops.Broker) error {
		resp, err := c.Call(c.ctx, b, ops.Request(codec.ReqGetBrokerConfig, nil))
		if err == nil {
			c.saySettings(b.Addr, resp)
		}
		return err
	})
}

func updateBrokerConfig(c *call) error {
	pick := c.Masters
	if c.on("updateAllBroker") {
		pick = c.Brokers
	}
	req := ops.SettingRequest(codec.ReqUpdateBrokerConfig, c.text("key"), c.text("value"))
	return c.change(pick, req, "update broker config success, ADDR")
}

func getServerConfig(code int) func(*call) error {
	return func(c *call) error { return c.eachNameServer(ops.Request(code, nil), c.saySettings) }
}

func updateServerConfig(role string, code int) func(*call) error {
	return func(c *call) error {
		return c.eachNameServer(ops.SettingRequest(code, c.text("key"), c.text("value")), func(addr string, resp *codec.Command) {
			c.say("update %s config success![%s] %s", role, addr, resp.Remark)
			c.say("%s : %s", c.text("key"), c.text("value"))
		})
	}
}

// atControllers directs a command for name servers to the controllers.
func atControllers(run func(*call) error) func(*call) error {
	return func(c *call) (err error) {
		if c.NameServers, err = client.SplitAddrs(c.text("controllerAddress")); err != nil {
			return ops.Invalidf("-a: %w", err)
		}
		return run(c)
	}
}

// kvRequest serves put, get and delete; the last two ignore the value.
func kvRequest(code int, namespace, key, value string) *codec.Command {
	return ops.Request(code, &codec.PutKVConfigRequestHeader{Namespace: namespace, Key: key, Value: value})
}

func changeKV(code int, success string) func(*call) error {
	return func(c *call) error {
		return c.then(c.eachNameServer(kvRequest(code, c.text("namespace"), c.text("key"), c.text("value")), nil), "%s", success)
	}
}
