package console

import (
	"errors"
	"net/http"
)

// Switch serves a console for each of several clusters, at /c/NAME/. They share nothing, so a login holds for one only.
type Switch struct {
	http.ServeMux
	consoles []*Console
}

// NewSwitch takes at least one cluster, each with a Name of its own. The result must be closed.
func NewSwitch(clusters []Options) *Switch {
	s := &Switch{}
	var names []string
	for _, o := range clusters {
		names = append(names, o.Name)
	}
	for _, o := range clusters {
		c := New(o)
		c.contexts, s.consoles = names, append(s.consoles, c)
		s.Handle("/c/"+o.Name+"/", http.StripPrefix("/c/"+o.Name, c))
	}
	s.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "c/"+names[0]+"/") // relative, for a reverse proxy with a prefix
		w.WriteHeader(http.StatusFound)
	})
	return s
}

// Close closes the connections to all clusters.
func (s *Switch) Close() (err error) {
	for _, c := range s.consoles {
		err = errors.Join(err, c.Close())
	}
	return err
}
