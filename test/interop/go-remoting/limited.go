package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// limited is the scenario of TestRateLimits.
func limited(s *scope) string {
	prefix, p, began := os.Getenv("PREFIX"), s.producer(), time.Now()
	var want []string
	refused := 0
	until(2*time.Minute, "50 sends and a refusal", func() bool {
		body := fmt.Sprint("m", len(want)+refused)
		if _, err := p.SendSync(ctx, primitive.NewMessage(prefix+"_limited", []byte(body))); err == nil {
			want = append(want, body)
		} else {
			check(strings.Contains(err.Error(), os.Getenv("REFUSAL")+" DESC: [RATE_LIMITED]"), "%v", err)
			refused++
		}
		return len(want) >= 50 && refused > 0
	})
	acked, sent := len(want), time.Now()
	backlog, err := strconv.Atoi(os.Getenv("BACKLOG"))
	must(err)
	for i := range backlog {
		want = append(want, fmt.Sprint("b", i+1))
	}
	slices.Sort(want)
	r := s.collect(prefix+"_g_limited", prefix+"_limited", all)
	until(2*time.Minute, "all messages", func() bool { return len(r.set()) >= len(want) })
	check(slices.Equal(want, r.set()), "got %v", r.set())
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.at[len(r.at)-1]
	return fmt.Sprintf("acked=%d sending=%d receiving=%d flowing=%d", acked, sent.Sub(began), last.Sub(sent), last.Sub(r.at[0]))
}

// limitedUsers is the scenario of TestUserLimits.
func limitedUsers(s *scope) string {
	acked := 0
	login := func(user string) (send func() error) {
		p := s.producer(producer.WithCredentials(primitive.Credentials{AccessKey: user, SecretKey: os.Getenv("SECRET_KEY")}))
		return func() error {
			_, err := p.SendSync(ctx, primitive.NewMessage(os.Getenv("PREFIX")+"_users", []byte("m")))
			if err == nil {
				acked++
			}
			return err
		}
	}
	for entry := range strings.SplitSeq(os.Getenv("USERS"), ";") {
		user, text, _ := strings.Cut(entry, "=")
		send := login(user)
		err := send()
		if must(err); strings.Contains(text, " connection") {
			err = login(user)()
			must(send())
		}
		for err == nil && acked < 1000 {
			err = send()
		}
		check(strings.Contains(fmt.Sprint(err), os.Getenv("REFUSAL")+" DESC: "+text), "%v", err)
	}
	return fmt.Sprint("acked=", acked)
}
