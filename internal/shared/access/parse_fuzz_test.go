package access

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"

	"github.com/stretchr/testify/require"
)

// No table of users panics, and each of its accounts has a name.
func FuzzUserTable(f *testing.F) {
	f.Add(fmt.Appendf(nil, `{"format":%d,"users":[{"username":"a","password":"p","policies":[{"entries":[null]}]}]}`, tableFormat))
	f.Fuzz(func(t *testing.T, data []byte) {
		if state, err := decodeTable(data); err == nil {
			require.NotContains(t, state.accounts, "")
		}
	})
}

// Credentials are whole or refused, and no error quotes them.
func FuzzSettings(f *testing.F) {
	f.Add(`{"accessKey":"a","secretKey":"s"}`)
	f.Add("10, apache.rocketmq.v2.MessagingService/Send")
	f.Add("User:ann")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parseCodes("key", text)
		_, _ = parseSubject(text)
		c, err := parseCredentials("key", text, "accessKey", "secretKey")
		require.Equal(t, text != "" && err == nil, c.AccessKey != "" && c.SecretKey != "")
		if err != nil {
			require.EqualError(t, err, `key must have the form {"accessKey":"...","secretKey":"..."}`)
		}
	})
}

// No offer of keys panics or gives a master users, who come only under its own key.
func FuzzKeyOffer(f *testing.F) {
	f.Add([]byte(`{"ids":["a"],"secret":"s","blank":true,"table":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}`))
	set := config.NewBrokerSet()
	f.Fuzz(func(t *testing.T, request []byte) {
		s := newService(Options{Config: set, FS: vfs.NewMem(), Clock: clock.System, Log: slog.New(slog.DiscardHandler)})
		s.users, s.dir = true, "/config"
		require.NoError(t, s.o.FS.MkdirAll(s.dir))
		require.NoError(t, s.Open())
		if response, _, err := s.ServeKeys(request); err == nil {
			require.Contains(t, string(response), s.ring.keys[0].Secret)
		}
		require.Empty(t, s.state.Load().accounts)
	})
}

// Whatever a master has logged for a user, sealed or not, the table is refused or can be saved and read again.
func FuzzSharedUsers(f *testing.F) {
	f.Add("a", []byte(`{"username":"a","password":"p","policies":[{"entries":[null]}]}`), []byte("1"), true)
	f.Add("a", []byte{}, []byte("1"), false)
	s, c := &Service{}, cipherOf("secret")
	s.state.Store(&snapshot{})
	f.Fuzz(func(t *testing.T, name string, value, version []byte, sealed bool) {
		if sealed {
			value = c.seal(userPrefix+name, value)
		}
		entries := tablelog.Entries{versionEntry: c.seal(versionEntry, version), userPrefix + name: value}
		state, err := s.decodeEntries(c, entries, nil)
		if err != nil {
			return
		}
		data, err := state.encode()
		require.NoError(t, err)
		again, err := decodeTable(data)
		require.NoError(t, err)
		require.Len(t, again.accounts, 1)
	})
}

func TestTableOfTenTimesItsLimitIsRefused(t *testing.T) {
	state, password := &snapshot{accounts: map[string]*account{}}, strings.Repeat("p", maxTableBytes/4)
	for i := range 40 {
		state.accounts[fmt.Sprint(i)] = &account{user: user{Name: fmt.Sprint(i), Password: password}}
	}
	_, err := state.encode()
	require.ErrorContains(t, err, "12 MiB")
}
