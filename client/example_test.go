package client_test

import (
	"context"
	"fmt"
	"time"

	"skylark/client"
	"skylark/codec"
)

// Send a message to the first queue of a topic, and read that queue from its start.
func Example() {
	ctx, c := context.Background(), client.New(client.Options{})
	defer c.Close()
	route, err := client.NewNameServers(c, []string{"127.0.0.1:9876"}).Route(ctx, "orders")
	if err != nil {
		panic(err)
	}
	queue := client.WriteQueues(route)[0]
	header := &codec.SendMessageHeader{ProducerGroup: []byte("shop"), Topic: []byte("orders"), QueueID: queue.ID}
	_, err = c.Send(ctx, queue.Addr, header, []byte("hello"))
	if err != nil {
		panic(err)
	}
	pulled, err := c.Pull(ctx, queue.Addr, client.PullRequest{Group: "billing", Topic: "orders", QueueID: queue.ID,
		Suspend: time.Second}) // a new message may take a moment to become visible
	if err != nil {
		panic(err)
	}
	err = client.EachRecord(pulled.Body, func(r *codec.Record) error {
		_, err := fmt.Printf("%d: %s\n", r.QueueOffset, r.Body)
		return err
	})
	if err != nil {
		panic(err)
	}
}
