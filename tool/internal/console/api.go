package console

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"mime"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"skylark/internal/nearest"
	"skylark/internal/ops"
)

const (
	apiPrefix    = "/api/v1/"
	maxBodyBytes = 16 << 20
	// maxBodyValues bounds the lists and pairs of a body, which take many times their size in memory.
	maxBodyValues = 10_000
)

// envelope is the body of every response of the API.
type envelope struct {
	Data     any      `json:"data,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Partial  bool     `json:"partial,omitempty"`
	Error    string   `json:"error,omitempty"`
	// Phrases has the message ids of texts in the other fields.
	Phrases map[string]ops.Phrase `json:"phrases,omitempty"`
}

// refusal is an error with its HTTP status.
type refusal struct {
	error
	status int
}

func (r refusal) Unwrap() error { return r.error }

func refuse(status int, format string, args ...any) error {
	return refusal{ops.Invalidf(format, args...), status}
}

var statuses = map[ops.Kind]int{ops.Failed: http.StatusBadGateway, ops.Invalid: http.StatusBadRequest,
	ops.NotFound: http.StatusNotFound, ops.Denied: http.StatusForbidden}

func respond(w http.ResponseWriter, e envelope, err error) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	if err != nil {
		own, _ := errors.AsType[refusal](err)
		w.WriteHeader(cmp.Or(own.status, statuses[ops.KindOf(err)]))
		if e.Error = err.Error(); e.Phrases == nil { // no operation has run
			e.Phrases = ops.NewSession(ops.Target{}).Phrases(err)
		}
	}
	_ = json.NewEncoder(w).Encode(e) // the browser may be gone
}

func (c *Console) handle(pattern string, serve func(http.ResponseWriter, *http.Request) (envelope, error)) {
	c.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		e, err := serve(w, r)
		respond(w, e, err)
	})
}

// route describes an operation at the API's root.
type route struct {
	Method     string            `json:"method"`
	Path       string            `json:"path"`
	Summary    string            `json:"summary"`
	Parameters map[string]string `json:"parameters"`
}

func (c *Console) addRoutes() {
	var routes []route
	var paths []string
	for _, op := range ops.Catalog() {
		about := route{http.MethodGet, apiPrefix + strings.ReplaceAll(op.Name, " ", "/"), op.Summary, map[string]string{}}
		if op.Changes {
			about.Method = http.MethodPost
		}
		for _, p := range ops.Params(op.NewArgs()) {
			about.Parameters[p.Name] = p.Type() + ": " + cmp.Or(p.Help, "required")
		}
		routes, paths = append(routes, about), append(paths, about.Path)
		c.handle(about.Path, func(w http.ResponseWriter, r *http.Request) (envelope, error) {
			if r.Method != about.Method && r.Method != http.MethodPost {
				w.Header().Set("Allow", about.Method)
				return envelope{}, refuse(http.StatusMethodNotAllowed, "%s takes %s", about.Path, about.Method)
			}
			return c.serve(r, op)
		})
	}
	c.handle("GET "+apiPrefix+"session", c.whoAmI)
	c.handle("POST "+apiPrefix+"login", c.login)
	c.handle("POST "+apiPrefix+"logout", c.logout)
	c.handle("/api/", func(_ http.ResponseWriter, r *http.Request) (envelope, error) {
		if strings.HasPrefix(apiPrefix, r.URL.Path) {
			return envelope{Data: routes}, nil
		}
		if hint := nearest.HintText(r.URL.Path, paths); hint.Error() != "" {
			return envelope{}, refuse(http.StatusNotFound, "there is no such route%s", hint)
		}
		return envelope{}, refuse(http.StatusNotFound, "there is no such route; %s lists them", apiPrefix)
	})
}

// common are the query parameters that every operation takes.
type common struct {
	Cluster string `json:"cluster"`
	Broker  string `json:"broker"`
	DryRun  bool   `json:"dryRun"`
	Confirm bool   `json:"confirm"`
}

func (c *Console) serve(r *http.Request, op ops.Operation) (e envelope, err error) {
	user, err := c.authenticate(r)
	if err != nil {
		return e, err
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	who := requester{user.AccessKey, host}
	if err := c.running.enter(who); err != nil {
		return e, err
	}
	defer c.running.leave(who)
	done, err := c.awaitTurn(r, user.AccessKey)
	if err != nil {
		return e, err
	}
	defer done()
	how, args := &common{}, op.NewArgs()
	if err := readArguments(r, how, args); err != nil {
		return e, err
	}
	target := c.target(c.client, user)
	target.Cluster, target.Broker = cmp.Or(how.Cluster, c.o.Cluster), how.Broker
	s := ops.NewSession(target)
	e.Data, err = op.Run(r.Context(), s, args)
	switch plan, ok := e.Data.(*ops.Plan); {
	case !ok, how.DryRun:
	case plan.Destructive && !how.Confirm:
		err = refuse(http.StatusPreconditionRequired, "this cannot be undone; repeat the request with ?confirm=true")
	default:
		err = plan.Run(r.Context(), nil)
		// The brokers see only the console's address.
		c.o.Log.Info("console change", "part", "audit", "user", user, "remote", r.RemoteAddr, "operation", op.Name,
			"done", err == nil)
	}
	e.Warnings, e.Partial = s.Warnings()
	e.Phrases = s.Phrases(err)
	return e, err
}

// readArguments takes args from the body of a POST, and both structs from the query.
func readArguments(r *http.Request, how *common, args any) error {
	if r.Method == http.MethodPost {
		if err := readJSON(r, maxBodyBytes, args); err != nil {
			return err
		}
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil { // a dropped dryRun would make the change
		return ops.Invalidf("the query: %w", err)
	}
	params := map[string]ops.Param{}
	for _, p := range slices.Concat(ops.Params(how), ops.Params(args)) {
		params[p.Name] = p
	}
	for name, values := range query {
		p, ok := params[name]
		if !ok {
			return ops.Invalidf("unknown parameter %q%s", name, nearest.HintText(name, slices.Collect(maps.Keys(params))))
		}
		for _, value := range values {
			if err := p.Set(value); err != nil {
				return ops.Invalidf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// readBody refuses a body with more than limit bytes or maxBodyValues values.
func readBody(r *http.Request, limit int64) ([]byte, error) {
	tooLarge := refuse(http.StatusRequestEntityTooLarge, "the body has more than %d bytes", limit)
	if r.ContentLength > limit {
		return nil, tooLarge
	}
	data, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	if err != nil {
		return nil, ops.Invalidf("the body: %w", err)
	}
	if int64(len(data)) > limit {
		return nil, tooLarge
	}
	quoted, values := false, 0
	for i := 0; i < len(data) && values <= maxBodyValues; i++ {
		switch c := data[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case !quoted && (c == ',' || c == '[' || c == '{'):
			values++
		}
	}
	if values > maxBodyValues {
		return nil, refuse(http.StatusRequestEntityTooLarge, "the body has more than %d values", maxBodyValues)
	}
	return data, nil
}

// awaitTurn waits for the user's other request with a large body.
func (c *Console) awaitTurn(r *http.Request, user string) (done func(), err error) {
	if r.Method != http.MethodPost || r.ContentLength >= 0 && r.ContentLength <= smallBodyBytes {
		return func() {}, nil
	}
	stored, _ := c.turns.LoadOrStore(user, make(chan struct{}, 1))
	turn := stored.(chan struct{})
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// readJSON insists on the media type, which a form of another site cannot send.
func readJSON(r *http.Request, limit int64, into any) error {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return refuse(http.StatusUnsupportedMediaType, "a POST needs Content-Type: application/json")
	}
	data, err := readBody(r, limit)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return ops.Invalidf("the body: %w", err)
	}
	if decoder.More() {
		return ops.Invalidf("the body has more than one JSON value")
	}
	return nil
}
