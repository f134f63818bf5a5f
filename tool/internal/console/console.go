// Package console serves the web console and its JSON API. It is a client of the cluster like any other: it has no
// rights of its own, and signs each request as the user who has logged in.
package console

import (
	"cmp"
	"embed"
	"io/fs"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"skylark/client"
	"skylark/internal/ops"
)

//go:embed web
var embedded embed.FS

// A user's requests with more than smallBodyBytes take turns, since a body is read before the brokers can check any right.
const smallBodyBytes = 256 << 10

// Options of a console.
type Options struct {
	// NameServers returns the current list. While that is empty, the console shows the broker at Direct.
	NameServers func() []string
	Direct      string
	// InNameServer is that of ops.Target.
	InNameServer bool
	// Name and Cluster are those of a context. Cluster, unless empty, is shown where a request names none.
	Name, Cluster string
	// Dialer reaches the servers; nil means plain TCP.
	Dialer client.Dialer
	// AllowRemote serves other hosts even if the brokers have no access control.
	AllowRemote bool
	// Hosts are the DNS names of the console, besides localhost.
	Hosts []string
	// Timeout bounds each request to a server; 0 means ops.DefaultTimeout.
	Timeout time.Duration
	Log     *slog.Logger
}

// Console is an http.Handler. It does nothing between requests.
type Console struct {
	o        Options
	client   *client.Client
	mux      *http.ServeMux
	running  running
	turns    sync.Map // a chan struct{} for each user who has sent a large body
	access   accessCache
	sessions sessions
	attempts attempts
	contexts []string // of its Switch
}

// New returns a console, which must be closed.
func New(o Options) *Console {
	o.Timeout = cmp.Or(o.Timeout, ops.DefaultTimeout)
	c := &Console{o: o, mux: http.NewServeMux()}
	c.client = c.newClient()
	web, _ := fs.Sub(embedded, "web") // the name is valid
	c.mux.Handle("/", http.FileServerFS(web))
	c.addRoutes()
	return c
}

func (c *Console) newClient() *client.Client { return ops.NewClient(c.o.Dialer, c.o.Timeout) }

func (c *Console) target(via *client.Client, user client.Credentials) ops.Target {
	t := ops.Target{Client: via, NameServers: c.o.NameServers(), InNameServer: c.o.InNameServer, User: user, Translated: true}
	if len(t.NameServers) == 0 {
		t.Direct = c.o.Direct
	}
	return t
}

// Close closes the connections to the cluster.
func (c *Console) Close() error { return c.client.Close() }

var responseHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
	"X-Content-Type-Options":       "nosniff",
	"Referrer-Policy":              "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Cache-Control":                "no-store",
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, value := range responseHeaders {
		w.Header().Set(name, value)
	}
	if err := c.admit(r); err != nil {
		respond(w, envelope{}, err)
		return
	}
	c.mux.ServeHTTP(w, r)
}
