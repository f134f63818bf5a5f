package acl

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"

	"skylark/codec/body"
	"skylark/internal/textenc"
	"skylark/internal/yamlsize"
)

// PlainFile is the content of an ACL 1.0 file, such as plain_acl.yml.
type PlainFile struct {
	Trusted  []string       `yaml:"globalWhiteRemoteAddresses"`
	Accounts []PlainAccount `yaml:"accounts"`
	Versions []PlainVersion `yaml:"dataVersion,omitempty"`
}

// PlainVersion counts the changes that requests have made to a file.
type PlainVersion struct {
	Counter   int64 `yaml:"counter" json:"counter"`
	Timestamp int64 `yaml:"timestamp" json:"timestamp"`
}

// PlainAccount is an account of ACL 1.0. Its JSON form omits the secret.
type PlainAccount struct {
	AccessKey        string   `yaml:"accessKey" json:"accessKey"`
	SecretKey        string   `yaml:"secretKey" json:"-"`
	Trusted          string   `yaml:"whiteRemoteAddress,omitempty" json:"whiteRemoteAddress"`
	Admin            bool     `yaml:"admin" json:"admin"`
	DefaultTopicPerm string   `yaml:"defaultTopicPerm,omitempty" json:"defaultTopicPerm"`
	DefaultGroupPerm string   `yaml:"defaultGroupPerm,omitempty" json:"defaultGroupPerm"`
	TopicPerms       []string `yaml:"topicPerms,omitempty" json:"topicPerms"`
	GroupPerms       []string `yaml:"groupPerms,omitempty" json:"groupPerms"`
}

// minKeyLength is Java's limit for access keys and secret keys.
const minKeyLength = 7

// plainActions maps a permission to actions. SUB includes Get, which consumers need to look up offsets.
var plainActions = map[string][]string{
	"": nil, "DENY": nil, "PUB": {"Pub"}, "SUB": {"Sub", "Get"},
	"PUB|SUB": {"Pub", "Sub", "Get"}, "SUB|PUB": {"Pub", "Sub", "Get"},
}

// Policies translates the permissions of an account that ParsePlain returned.
func (a *PlainAccount) Policies() ([]*body.ACLPolicy, error) {
	var list []*body.ACLPolicy
	add := func(policyType, resource, perm string) {
		e := &body.ACLEntry{Resource: resource, Actions: plainActions[strings.TrimSpace(perm)], Decision: allow}
		if e.Actions == nil {
			e.Actions, e.Decision = []string{"All"}, deny
		}
		list = append(list, &body.ACLPolicy{PolicyType: policyType, Entries: []*body.ACLEntry{e}})
	}
	translate := func(kind, defaultPerm string, perms []string) {
		for _, item := range perms {
			name, perm, _ := strings.Cut(item, "=")
			if strings.Contains(name, "*") {
				continue // ACL 1.0 has no wildcards, so this names nothing
			}
			resource := kind + strings.TrimSpace(name)
			add(customPolicy, resource, perm)
			if plainActions[strings.TrimSpace(defaultPerm)] != nil {
				add(defaultPolicy, resource, "DENY") // the default must not add to an explicit permission
			}
		}
		add(defaultPolicy, kind+"*", defaultPerm)
	}
	translate("Topic:", a.DefaultTopicPerm, a.TopicPerms)
	translate("Group:", a.DefaultGroupPerm, a.GroupPerms)
	return Merge(nil, list)
}

// Marshal returns the file as YAML.
func (f *PlainFile) Marshal() ([]byte, error) { return yaml.Marshal(f) }

// Limits of one file.
const MaxPlainBytes, maxPlainValues = 16 << 20, 2_000_000

// ParsePlain parses and validates a file. An error names the line and never quotes a secret, which is why the messages of
// the YAML library are not passed on.
func ParsePlain(name string, data []byte) (*PlainFile, error) {
	if len(data) > MaxPlainBytes {
		return nil, fmt.Errorf("%s: the file is larger than %d MiB", name, MaxPlainBytes>>20)
	}
	text, err := textenc.DecodeYAML(string(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	data = []byte(text)
	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil && strings.Contains(err.Error(), "exceeded max depth") {
		return nil, fmt.Errorf("%s: %w", name, err) // this one quotes nothing
	} else if err != nil {
		return nil, fmt.Errorf("%s: line %d: invalid YAML%s", name, errorLine(data, err), textenc.BlankHint(text))
	}
	if yamlsize.Values(&doc, maxPlainValues) > maxPlainValues {
		return nil, fmt.Errorf("%s: the file has more than %d values, with its aliases written out", name, maxPlainValues)
	}
	f, p := &PlainFile{}, &plainParser{}
	if len(doc.Content) == 0 {
		return f, nil
	}
	var top map[string]yaml.Node
	p.decode(*doc.Content[0], &top, "a mapping with unique keys")
	f.Trusted = p.texts(top["globalWhiteRemoteAddresses"], checkAddresses)
	p.decode(top["dataVersion"], &f.Versions, "a list of versions")
	for _, n := range p.list(top["accounts"]) {
		f.Accounts = append(f.Accounts, p.account(n))
	}
	if p.err != nil {
		return nil, fmt.Errorf("%s: %w%s", name, p.err, textenc.BlankHint(text))
	}
	return f, nil
}

// errorLine returns the number of lines that it takes to cause err. The library often names the start of the block instead.
func errorLine(data []byte, err error) int {
	lines := bytes.SplitAfter(data, []byte("\n"))
	return sort.Search(len(lines), func(n int) bool {
		e := yaml.Unmarshal(bytes.Join(lines[:n], nil), new(yaml.Node))
		return e != nil && e.Error() == err.Error()
	})
}

// plainParser keeps the first error.
type plainParser struct{ err error }

func (p *plainParser) report(n yaml.Node, err error) {
	if p.err == nil && err != nil {
		p.err = fmt.Errorf("line %d: %w", n.Line, err)
	}
}

func (p *plainParser) decode(n yaml.Node, into any, want string) {
	if !n.IsZero() && n.Decode(into) != nil {
		p.report(n, errors.New("expected "+want))
	}
}

func (p *plainParser) list(n yaml.Node) (items []yaml.Node) {
	p.decode(n, &items, "a list")
	return items
}

func (p *plainParser) text(n yaml.Node, check func(string) error) (s string) {
	p.decode(n, &s, "a single value")
	p.report(n, check(s))
	return s
}

func (p *plainParser) texts(n yaml.Node, check func(string) error) (out []string) {
	for _, item := range p.list(n) {
		out = append(out, p.text(item, check))
	}
	return out
}

func (p *plainParser) account(n yaml.Node) (a PlainAccount) {
	var fields map[string]yaml.Node
	p.decode(n, &fields, "an account with unique keys")
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		switch v := fields[key]; key {
		case "accessKey":
			a.AccessKey = p.text(v, checkKey)
		case "secretKey":
			a.SecretKey = p.text(v, checkKey)
		case "whiteRemoteAddress":
			a.Trusted = p.text(v, checkAddresses)
		case "admin":
			p.decode(v, &a.Admin, "true or false")
		case "defaultTopicPerm":
			a.DefaultTopicPerm = p.text(v, checkPerm)
		case "defaultGroupPerm":
			a.DefaultGroupPerm = p.text(v, checkPerm)
		case "topicPerms":
			a.TopicPerms = p.texts(v, checkNamedPerm)
		case "groupPerms":
			a.GroupPerms = p.texts(v, checkNamedPerm)
		default:
			p.report(v, errors.New("this value has a key that accounts do not have"))
		}
	}
	if a.AccessKey == "" || a.SecretKey == "" {
		p.report(n, errors.New("the account needs an accessKey and a secretKey"))
	}
	return a
}

func checkKey(key string) error {
	if len(key) < minKeyLength {
		return fmt.Errorf("accessKey and secretKey need at least %d characters", minKeyLength)
	}
	return nil
}

func checkAddresses(text string) error {
	_, err := ParseAddresses(text)
	return err
}

func checkPerm(perm string) error {
	if _, ok := plainActions[strings.TrimSpace(perm)]; !ok {
		return errors.New("the permission is not DENY, PUB, SUB or PUB|SUB")
	}
	return nil
}

func checkNamedPerm(item string) error {
	name, perm, ok := strings.Cut(item, "=")
	if !ok || strings.TrimSpace(name) == "" {
		return errors.New("expected name=permission")
	}
	return checkPerm(perm)
}
