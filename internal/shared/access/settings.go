package access

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"skylark/client"
	"skylark/config"
	"skylark/internal/signature"
)

// settings are fixed at the start.
type settings struct {
	enforced   bool // requests are authenticated
	authorizes bool // and authorized
	users      bool // ACL 2.0
	plain      bool // ACL 1.0

	unsignedCodes, unauthorizedCodes []int

	initial, inner client.Credentials
	innerKey       *signature.Key
	dir            string // of the user table
	home           string // contains conf/ with the files of ACL 1.0
}

// setMode chooses between ACL 2.0, ACL 1.0 and no checks.
func (s *Service) setMode(v1 bool) {
	c := s.o.Config.Auth()
	v2 := c.AuthenticationEnabled || c.AuthorizationEnabled
	s.enforced, s.plain = v2 || v1, v1 && !v2
	s.authorizes = c.AuthorizationEnabled || v1
	s.users = v2 || !s.plain && c.AuthenticationMetadataProvider != ""
	if v2 && v1 {
		s.o.Log.Warn("aclEnable and ACL 2.0 are both on; only the users and policies of ACL 2.0 apply")
	}
}

func (s *Service) configure() error {
	c, b := s.o.Config.Auth(), s.o.Config.Broker()
	s.setMode(b.AclEnable)
	s.home = b.RocketmqHome
	s.dir = cmp.Or(c.AuthConfigPath, path.Join(s.o.Config.Store().StorePathRootDir, "config"))
	if !s.enforced && !s.users { // it may still have to sign for a master that is ahead in a rolling restart
		s.inner = InnerCredentials(s.o.Config)
		return nil
	}
	err := s.parseSettings("Local")
	if s.inner.AccessKey == "" && (b.BrokerId != 0 || b.EnableControllerMode || b.EnableRemoteEscape) {
		s.o.Log.Warn("innerClientAuthenticationCredentials is not set; other brokers may refuse this broker's requests")
	}
	return err
}

// parseSettings reads credentials and whitelists. metadata is how the names of Java's metadata providers begin.
func (s *Service) parseSettings(metadata string) error {
	c := s.o.Config.Auth()
	var errs [4]error
	s.initial, errs[0] = parseCredentials("initAuthenticationUser", c.InitAuthenticationUser, "username", "password")
	s.inner, errs[1] = parseCredentials("innerClientAuthenticationCredentials", c.InnerClientAuthenticationCredentials,
		"accessKey", "secretKey")
	if s.enforced && !s.plain {
		s.unsignedCodes, errs[2] = parseCodes("authenticationWhitelist", c.AuthenticationWhitelist)
		s.unauthorizedCodes, errs[3] = parseCodes("authorizationWhitelist", c.AuthorizationWhitelist)
	}
	s.innerKey = signature.NewKey(s.inner.SecretKey)
	return errors.Join(errors.Join(errs[:]...),
		checkClass("authentication", "Provider", c.AuthenticationProvider, "Default"),
		checkClass("authentication", "MetadataProvider", c.AuthenticationMetadataProvider, metadata),
		checkClass("authentication", "Strategy", c.AuthenticationStrategy, "Stateless", "Stateful"),
		checkClass("authorization", "Provider", c.AuthorizationProvider, "Default"),
		checkClass("authorization", "MetadataProvider", c.AuthorizationMetadataProvider, metadata),
		checkClass("authorization", "Strategy", c.AuthorizationStrategy, "Stateless", "Stateful"))
}

// checkClass accepts a blank value and the classes that come with RocketMQ.
func checkClass(area, role, value string, variants ...string) error {
	var names []string
	for _, v := range variants {
		pkg := "auth." + area + "." + strings.ToLower(strings.TrimPrefix(role, "Metadata"))
		if v == "Proxy" {
			pkg = "proxy.auth"
		}
		names = append(names, "org.apache.rocketmq."+pkg+"."+v+strings.ToUpper(area[:1])+area[1:]+role)
	}
	if value == "" || slices.Contains(names, value) {
		return nil
	}
	return fmt.Errorf("%s%s=%s: Java classes cannot be loaded; remove the setting or use %s", area, role, value,
		strings.Join(names, " or "))
}

// InnerCredentials returns those with which a server signs its own requests. They are empty if the setting is malformed.
func InnerCredentials(set *config.Set) client.Credentials {
	c, _ := parseCredentials("", set.Auth().InnerClientAuthenticationCredentials, "accessKey", "secretKey")
	return c
}

func parseCredentials(key, text, nameField, secretField string) (c client.Credentials, err error) {
	if text == "" {
		return c, nil
	}
	var fields map[string]any
	err = json.Unmarshal([]byte(text), &fields) // its message could quote the secret
	c.AccessKey, _ = fields[nameField].(string)
	c.SecretKey, _ = fields[secretField].(string)
	if err != nil || c.AccessKey == "" || c.SecretKey == "" {
		return client.Credentials{}, fmt.Errorf(`%s must have the form {%q:"...",%q:"..."}`, key, nameField, secretField)
	}
	return c, nil
}

func parseCodes(key, text string) (codes []int, err error) {
	for item := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		code, err := strconv.Atoi(item)
		if err != nil && !strings.HasPrefix(item, "apache.rocketmq.") { // a gRPC method
			return nil, fmt.Errorf("%s: %q is not a request code", key, item)
		}
		if err == nil {
			codes = append(codes, code)
		}
	}
	return codes, nil
}
