package config

// AuthConfig is Java's org.apache.rocketmq.auth.config.AuthConfig: users and ACLs of 5.3, read from
// broker.conf. Nothing of it can be changed by command.
type AuthConfig struct {
	// ConfigName: broker name; set by the broker.
	ConfigName string `prop:"configName" is:"fixed"`
	// ClusterName: cluster name; set by the broker.
	ClusterName string `prop:"clusterName" is:"fixed"`
	// AuthConfigPath: directory of users and ACLs; empty means storePathRootDir/config.
	AuthConfigPath string `prop:"authConfigPath" is:"fixed"`
	// AuthenticationEnabled: every request must be signed by a known user.
	AuthenticationEnabled bool `prop:"authenticationEnabled" is:"fixed"`
	// AuthenticationProvider: Java's class that authenticates; blank or its default.
	AuthenticationProvider string `prop:"authenticationProvider" is:"fixed"`
	// AuthenticationMetadataProvider: Java's class that stores users; its local one lets users be managed without enforcing
	// them.
	AuthenticationMetadataProvider string `prop:"authenticationMetadataProvider" is:"fixed"`
	// AuthenticationStrategy: blank or one of Java's two classes; each request is checked with either.
	AuthenticationStrategy string `prop:"authenticationStrategy" is:"fixed"`
	// AuthenticationWhitelist: request codes served unsigned, ',' between.
	AuthenticationWhitelist string `prop:"authenticationWhitelist" is:"fixed"`
	// InitAuthenticationUser: first super user as JSON {"username":"…","password":"…"}.
	InitAuthenticationUser string `prop:"initAuthenticationUser" is:"fixed secret"`
	// InnerClientAuthenticationCredentials: the broker's own credentials as JSON
	// {"accessKey":"…","secretKey":"…"}.
	InnerClientAuthenticationCredentials string `prop:"innerClientAuthenticationCredentials" is:"fixed secret"`
	// AuthorizationEnabled: every request must be allowed by an ACL.
	AuthorizationEnabled bool `prop:"authorizationEnabled" is:"fixed"`
	// AuthorizationProvider: Java's class that authorizes; blank or its default.
	AuthorizationProvider string `prop:"authorizationProvider" is:"fixed"`
	// AuthorizationMetadataProvider: Java's class that stores policies; blank or its local one.
	AuthorizationMetadataProvider string `prop:"authorizationMetadataProvider" is:"fixed"`
	// AuthorizationStrategy: blank or one of Java's two classes; each request is checked with either.
	AuthorizationStrategy string `prop:"authorizationStrategy" is:"fixed"`
	// AuthorizationWhitelist: request codes served without an ACL, ',' between.
	AuthorizationWhitelist string `prop:"authorizationWhitelist" is:"fixed"`
	// MigrateAuthFromV1Enabled: take plain_acl.yml over at start.
	MigrateAuthFromV1Enabled bool `prop:"migrateAuthFromV1Enabled" is:"fixed"`
	// UserCacheMaxNum: entries of the user cache.
	UserCacheMaxNum int `prop:"userCacheMaxNum" def:"1000" is:"1.." unit:"count"`
	// UserCacheExpiredSecond: seconds until a cached user is dropped.
	UserCacheExpiredSecond int `prop:"userCacheExpiredSecond" def:"600" is:"1.."`
	// UserCacheRefreshSecond: seconds until a cached user is read again.
	UserCacheRefreshSecond int `prop:"userCacheRefreshSecond" def:"60" is:"1.."`
	// AclCacheMaxNum: entries of the policy cache.
	AclCacheMaxNum int `prop:"aclCacheMaxNum" def:"1000" is:"1.." unit:"count"`
	// AclCacheExpiredSecond: seconds until a cached ACL is dropped.
	AclCacheExpiredSecond int `prop:"aclCacheExpiredSecond" def:"600" is:"1.."`
	// AclCacheRefreshSecond: seconds until a cached ACL is read again.
	AclCacheRefreshSecond int `prop:"aclCacheRefreshSecond" def:"60" is:"1.."`
	// StatefulAuthenticationCacheMaxNum: connections remembered by the stateful strategy.
	StatefulAuthenticationCacheMaxNum int `prop:"statefulAuthenticationCacheMaxNum" def:"10000" is:"1.."`
	// StatefulAuthenticationCacheExpiredSecond: seconds they are remembered.
	StatefulAuthenticationCacheExpiredSecond int `prop:"statefulAuthenticationCacheExpiredSecond" def:"60"`
	// StatefulAuthorizationCacheMaxNum: decisions remembered by the stateful strategy.
	StatefulAuthorizationCacheMaxNum int `prop:"statefulAuthorizationCacheMaxNum" def:"10000" is:"1.."`
	// StatefulAuthorizationCacheExpiredSecond: seconds they are remembered.
	StatefulAuthorizationCacheExpiredSecond int `prop:"statefulAuthorizationCacheExpiredSecond" def:"60"`
}
