package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"skylark/client"
	"skylark/codec/body"
	"skylark/internal/shared/acl"
	"skylark/internal/vfs"
)

const (
	tableFormat = 1
	// maxTableBytes keeps the table within one frame.
	maxTableBytes = 12 << 20
	// Versions below firstEditedVersion belong to tables that no master has edited. Later versions are times in ms.
	firstEditedVersion = 1 << 20
	// maxChanged bounds table.Changed.
	maxChanged = 256
)

// table is the form in which users are stored and replicated.
type table struct {
	Format  int    `json:"format"`
	Version int64  `json:"version"`
	Users   []user `json:"users"`
	// Changed names the users that a request has deleted, or changed and left without policies. It is nil if they are not
	// known, because they were too many or an earlier release has written the table.
	Changed []string `json:"changed,omitzero"`
}

type user struct {
	Name     string            `json:"username"`
	Password string            `json:"password"`
	Super    bool              `json:"super,omitempty"`
	Disabled bool              `json:"disabled,omitempty"`
	Policies []*body.ACLPolicy `json:"policies,omitempty"`
	// Attributes set limits.
	Attributes map[string]string `json:"attributes,omitempty"`
}

// UsersVersion returns the version of the user table, which replicas share.
func (s *Service) UsersVersion() int64 { return s.state.Load().version }

// Unedited reports whether a user is missing, or is a normal, enabled one without policies, and nobody has decided that, as
// on a new broker.
func (s *Service) Unedited(name string) bool {
	state := s.state.Load()
	if a := state.accounts[name]; a != nil && (a.Super || a.Disabled || len(a.Policies) > 0) {
		return false
	}
	changed := state.knownChanges()
	return changed != nil && !slices.Contains(changed, name)
}

func (state *snapshot) knownChanges() []string {
	if state.changed == nil && state.version < firstEditedVersion {
		return []string{}
	}
	return state.changed
}

// noteEdit updates changed, before a user is replaced by u, which is zero for a deletion.
func (state *snapshot) noteEdit(name string, u *user) {
	state.changed = state.knownChanges()
	created := state.accounts[name] == nil && u.Name != ""
	switch {
	case created, len(u.Policies) > 0, state.changed == nil, slices.Contains(state.changed, name):
	case len(state.changed) < maxChanged && len(name) <= maxTextBytes:
		state.changed = append(slices.Clip(state.changed), strings.Clone(name))
	default:
		state.changed = nil
	}
}

func (s *Service) tablePath() string { return path.Join(s.dir, "users.json") }

func (state *snapshot) sorted() (users []user) {
	for _, name := range slices.Sorted(maps.Keys(state.accounts)) {
		users = append(users, state.accounts[name].user)
	}
	return users
}

func (state *snapshot) encode() ([]byte, error) {
	data, err := json.Marshal(table{tableFormat, state.version, state.sorted(), state.changed})
	if len(data) > maxTableBytes {
		return nil, fmt.Errorf("users and policies would take more than %d MiB", maxTableBytes>>20)
	}
	return data, err
}

func decodeTable(data []byte) (state *snapshot, err error) {
	var t table
	if json.Unmarshal(data, &t) != nil || t.Format != tableFormat {
		return nil, fmt.Errorf("the user table is damaged or not in format %d", tableFormat)
	}
	state = &snapshot{version: t.Version, changed: t.Changed, accounts: make(map[string]*account, len(t.Users))}
	for _, u := range t.Users {
		if err := state.add(u); err != nil {
			return nil, err
		}
	}
	return state, nil
}

// add checks a decoded user and enters it into a table that is not published yet.
func (state *snapshot) add(u user) (err error) {
	if u.Name == "" || u.Password == "" {
		return errors.New("a user has no name or no password")
	}
	if u.Policies, err = acl.Merge(nil, u.Policies); err != nil {
		return fmt.Errorf("user %s: %w", u.Name, err)
	}
	state.accounts[u.Name] = newAccount(u)
	return nil
}

// commit makes a table durable and then publishes it. There is no backup file, which would bring revoked rights back.
func (s *Service) commit(state *snapshot) error {
	data, err := state.encode()
	if err == nil {
		err = vfs.WriteSecret(s.o.FS, s.tablePath(), data)
	}
	if err == nil {
		s.retired.note(s.state.Load(), state)
		s.state.Store(state)
		s.edited.Add(struct{}{})
	}
	return err
}

// refuseJavaUsers fails if Java has left users or policies in RocksDB, which this broker cannot read.
func (s *Service) refuseJavaUsers() error {
	for _, parent := range []string{s.dir, path.Join(s.o.Config.Store().StorePathRootDir, "config")} {
		for _, name := range []string{"users", "acls"} {
			dir := path.Join(parent, name)
			files, err := s.o.FS.List(dir)
			if len(files) == 0 && !errors.Is(err, fs.ErrPermission) {
				continue
			}
			if !s.users {
				s.o.Log.Warn("the store has Java's users in RocksDB; they do not apply because ACL 2.0 is off", "dir", dir)
				return nil
			}
			return fmt.Errorf("%s holds Java's users or policies in RocksDB, which cannot be read: move the directories users "+
				"and acls away, start, and copy from a running Java broker with mqadmin copyUser and copyAcl", dir)
		}
	}
	return nil
}

// openUsers loads the table and adds the configured and the migrated users that it lacks.
func (s *Service) openUsers() error {
	state := &snapshot{accounts: map[string]*account{}}
	data, err := vfs.ReadFile(s.o.FS, s.tablePath())
	if err == nil {
		state, err = decodeTable(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", s.tablePath(), err)
	}
	stored, before := len(state.accounts), maps.Clone(state.accounts)
	for _, c := range []client.Credentials{s.initial, s.inner} {
		if c.AccessKey != "" && state.accounts[c.AccessKey] == nil {
			state.accounts[c.AccessKey] = newAccount(user{Name: c.AccessKey, Password: c.SecretKey, Super: true})
		}
	}
	if s.o.Config.Auth().MigrateAuthFromV1Enabled {
		if err := s.migrate(state); err != nil {
			return fmt.Errorf("migrateAuthFromV1Enabled: %w", err)
		}
	}
	if len(state.accounts) == 0 && s.enforced {
		return errors.New("authenticationEnabled or authorizationEnabled is set, but there is no user: set initAuthenticationUser")
	}
	if len(state.accounts) == stored {
		s.state.Store(state)
		return nil
	}
	for name, a := range state.accounts {
		if before[name] == nil {
			s.configured = append(s.configured, a)
		}
	}
	state.version += int64(len(state.accounts) - stored)
	return s.commit(state)
}

func (s *Service) migrate(into *snapshot) error {
	files, err := s.loadPlain()
	if err != nil {
		return err
	}
	old, err := compilePlain(files)
	if err != nil {
		return err
	}
	for name, a := range old.accounts {
		if into.accounts[name] == nil {
			into.accounts[name] = newAccount(user{Name: name, Password: a.Password, Super: a.admin, Policies: a.Policies})
			s.o.Log.Info("account migrated from ACL 1.0; address lists do not carry over", "user", name, "super", a.admin)
		}
	}
	return nil
}
