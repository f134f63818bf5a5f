package skylarktest_test

import (
	"testing"

	"skylark/client"
	"skylark/skylarktest"
)

func ExampleStart() {
	_ = func(t *testing.T) { // your test
		sys := skylarktest.Start(t, skylarktest.WithProperty("enablePropertyFilter", "true"))

		// Give sys.NamesrvAddr() to a remoting client, or sys.GRPCAddr() to a gRPC SDK. The system ends with the test.
		c := client.New(client.Options{})
		defer c.Close()
		if _, err := client.NewNameServers(c, []string{sys.NamesrvAddr()}).ClusterInfo(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
