package console

import (
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"strings"

	"skylark/client"
	"skylark/internal/ops"
)

// maxLoginBytes bounds the body that a stranger can make the console read.
const maxLoginBytes = 4096

// identity is what the page knows of its user.
type identity struct {
	User          string   `json:"user"`
	LoginRequired bool     `json:"loginRequired"`
	NameServers   []string `json:"nameServers,omitempty"`
	Context       string   `json:"context,omitempty"`
	Contexts      []string `json:"contexts,omitempty"`
}

// sessionCookie is named after host and port, because browsers share cookies between the ports of a host.
func sessionCookie(r *http.Request, token string, maxAge int) *http.Cookie {
	return &http.Cookie{Name: fmt.Sprintf("skylark-%08x", crc32.ChecksumIEEE([]byte(r.Host))), Value: token, MaxAge: maxAge,
		HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:")}
}

func cookieKey(r *http.Request) sessionKey {
	cookie, err := r.Cookie(sessionCookie(r, "", 0).Name)
	if err != nil {
		return sessionKey{}
	}
	return keyOf("cookie", cookie.Value)
}

var errLoginRequired = refuse(http.StatusUnauthorized, "log in, or send the user and password of the ACL by HTTP Basic")

// authenticate returns the credentials of a request, which are empty if none are needed.
func (c *Console) authenticate(r *http.Request) (client.Credentials, error) {
	if user, ok := c.sessions.get(cookieKey(r)); ok {
		return user, nil
	}
	// admit has let a remote request in because of the protection, which may have expired since.
	if protection, _ := c.protection(r.Context()); protection == ops.Open && (c.o.AllowRemote || isLocal(r)) {
		return client.Credentials{}, nil
	}
	name, password, ok := r.BasicAuth()
	if !ok {
		return client.Credentials{}, errLoginRequired
	}
	user, key := client.Credentials{AccessKey: name, SecretKey: password}, keyOf("basic", name+":"+password)
	if _, ok := c.sessions.get(key); ok && c.attempts.allowed(peerOf(r)) { // a blocked peer learns nothing from its guesses
		return user, nil
	}
	return user, c.open(r, key, user)
}

// open starts a session if the brokers vouch for the user.
func (c *Console) open(r *http.Request, key sessionKey, user client.Credentials) error {
	peer := peerOf(r)
	if !c.attempts.begin(peer) {
		return refuse(http.StatusTooManyRequests, "too many failed logins; wait a minute")
	}
	first, second := c.newClient(), c.newClient()
	defer first.Close()
	defer second.Close()
	err := ops.NewSession(c.target(first, user)).Verify(r.Context(), second)
	c.o.Log.Info("console login", "part", "audit", "user", fmt.Sprintf("%.128s", user.AccessKey), "remote", r.RemoteAddr,
		"accepted", err == nil)
	if errors.Is(err, ops.ErrWrongPassword) {
		c.access.forget() // the brokers may have dropped their access control
		return refuse(http.StatusUnauthorized, "%v", err)
	}
	if c.attempts.refund(peer); err == nil {
		c.sessions.put(key, user)
	}
	return err
}

func (c *Console) whoAmI(_ http.ResponseWriter, r *http.Request) (envelope, error) {
	user, err := c.authenticate(r)
	id := identity{LoginRequired: err != nil, Context: c.o.Name, Contexts: c.contexts}
	if err == nil {
		id.User, id.NameServers = user.AccessKey, c.o.NameServers()
	}
	return envelope{Data: id}, nil
}

func (c *Console) login(w http.ResponseWriter, r *http.Request) (envelope, error) {
	var form struct{ User, Password string }
	if err := readJSON(r, maxLoginBytes, &form); err != nil {
		return envelope{}, err
	}
	token := rand.Text()
	err := c.open(r, keyOf("cookie", token), client.Credentials{AccessKey: form.User, SecretKey: form.Password})
	if err == nil {
		http.SetCookie(w, sessionCookie(r, token, int(sessionLife.Seconds())))
	}
	return envelope{}, err
}

func (c *Console) logout(w http.ResponseWriter, r *http.Request) (envelope, error) {
	c.sessions.remove(cookieKey(r))
	http.SetCookie(w, sessionCookie(r, "", -1))
	return envelope{}, nil
}
