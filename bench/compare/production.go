package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"os/exec"

	"skylark/bench"
	"skylark/bench/suite"
	"skylark/client"
)

// javaSends is a load from RocketMQ's own client. The path is from the module's root.
const javaSends = "bench/compare/JavaSends.java"

// production is how loads reach the servers in the set-up of the production guide. Without a user, they are not secured.
type production struct {
	user                 client.Credentials
	proxy, namesrv, jars string
}

func (p *production) addFlags() {
	flag.StringVar(&p.user.AccessKey, "user", "", "sign as this `user`, and use TLS")
	flag.StringVar(&p.user.SecretKey, "password", "", "the user's `password`")
	flag.StringVar(&p.proxy, "proxy", "", "remoting `address` of the proxy through which Skylark gets its load")
	flag.StringVar(&p.namesrv, "namesrv", "", "`address` of RocketMQ's name server, for the Java client")
	flag.StringVar(&p.jars, "rocketmq-jars", "bin/peers/rocketmq", "`directory` with RocketMQ's client")
}

func (p *production) apply(o *bench.Options, t suite.Target) {
	if p.user.AccessKey != "" {
		o.Credentials, o.TLS = p.user, &tls.Config{InsecureSkipVerify: true} // RocketMQ has its test certificate
	}
	if t.Name != rocketMQ {
		o.Proxy = p.proxy
	}
}

func (p *production) loadFromJava(ctx context.Context, o bench.Options) error {
	out, err := exec.CommandContext(ctx, "java", "-Drocketmq.log.level=OFF", "-Drocketmq.log.root="+p.jars, "-cp", p.jars+"/*",
		javaSends, cmp.Or(o.Proxy, p.namesrv), p.user.AccessKey, p.user.SecretKey, o.Topic,
		fmt.Sprint(o.Count), fmt.Sprint(o.Size), fmt.Sprint(o.Window)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
