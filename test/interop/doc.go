// Package interop runs real RocketMQ clients against Skylark and scores what they see.
//
// The clients are black boxes: small programs that use the published client libraries and know nothing of
// this repository. Each prints "PLAN client scenario" for what it is going to do and then one line "PASS|FAIL
// client scenario detail" for each scenario; the tests turn these lines into subtests.
//
//	java-5.5, java-5.3, java-4.9   org.apache.rocketmq:rocketmq-client 5.5.1, 5.3.3 and 4.9.8
//	java-5.3-binary                5.3.3 with binary headers
//	java-4.0, java-3.5             4.0.0-incubating, and com.alibaba.rocketmq:rocketmq-client 3.5.8
//	go-remoting                    github.com/apache/rocketmq-client-go/v2
//	mqadmin-5.5, -5.3, -4.9        the commands of rocketmq-tools
//
// TestInterop runs those. The gRPC SDKs, rocketmq-client-java 5.2.2 and rocketmq-clients/golang/v5, run against Skylark's
// proxy in local and in cluster mode: in TestGRPC on open ports, in TestSecureGRPC with access control and enforced TLS.
// TestBacklogAtOneOfTwoBrokers gives their simple consumers a topic on two brokers.
// TestJavaProxy puts Apache's proxy between Java's SDK and Skylark's broker.
//
// Everything is under the build tag interop, since it needs java (17 or newer), mvn and the package
// registries:
//
//	test/interop/run [-run TEST] [-clients java-5.3,...] [-only REGEXP] [-set short|core|all]
//	go test -tags interop -v ./test/interop
//
// Without a name server address a Skylark is started from the binary in SKYLARK (bin/skylark if that is
// empty; built when missing). -namesrv host:port takes a running system instead, -target java the real Java
// 5.5.1. Builds and logs are kept in INTEROP_WORK (test/interop/.work).
//
// sets_test.go says which scenarios are asked for: short for every push, core for what Skylark promises, all
// for everything the programs know. known_test.go lists what the clients themselves get wrong. A scenario runs once.
package interop
