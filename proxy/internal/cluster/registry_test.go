package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
)

func TestClientsBeyondTheLimitShareLinksByGroup(t *testing.T) {
	r := newRegistry(client.Options{})
	r.ownLimit = 1
	var s [4]session
	links := []*link{r.join(&s[0], "0", "a", "g"), r.join(&s[1], "1", "a", "g"), r.join(&s[2], "2", "a", "g"),
		r.join(&s[3], "3", "a", "other")}
	require.Len(t, r.links, 3)
	require.Same(t, links[1], links[2])
	require.Same(t, &s[1], r.member(links[1], "1"))
	r.leave(&s[1], links[1])
	require.Nil(t, r.member(links[1], "1"))
	require.Same(t, &s[2], r.member(links[1], ""))
	for _, i := range []int{0, 2, 3} {
		r.leave(&s[i], links[i])
	}
	require.Empty(t, r.links)
}
