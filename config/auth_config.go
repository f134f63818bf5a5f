package config

// AuthConfig is Java's org.apache.rocketmq.auth.config.AuthConfig: users and ACLs of 5.3, read from
// broker.conf. Nothing of it can be changed by command.
type AuthConfig struct {
	// ConfigName: broker name; set by the broker.
	ConfigName string `prop:"configName" is:"fixed"`
	// ClusterName: cluster name; set by the broker.
	ClusterName string `prop:"clusterName" is:"fixed"`
	// AuthConfigPath: Names the directory that holds users and ACLs. If it is empty, storePathRootDir/config is used.
	AuthConfigPath string `prop:"authConfigPath" is:"fixed"`
	// AuthenticationEnabled: If true, every request must be signed by a known user.
	AuthenticationEnabled bool `prop:"authenticationEnabled" is:"fixed"`
	// AuthenticationProvider: Names RocketMQ's class for authentication. It must be empty or name the default class.
	AuthenticationProvider string `prop:"authenticationProvider" is:"fixed"`
	// AuthenticationMetadataProvider: Names RocketMQ's class for storing users. Set it to RocketMQ's local provider to
	// manage users before authentication is enforced.
	AuthenticationMetadataProvider string `prop:"authenticationMetadataProvider" is:"fixed"`
	// AuthenticationStrategy: Names RocketMQ's stateless or stateful authentication strategy, or is empty. Skylark checks
	// every request in each case.
	AuthenticationStrategy string `prop:"authenticationStrategy" is:"fixed"`
	// AuthenticationWhitelist: Lists the request codes that need no signature, separated by commas.
	AuthenticationWhitelist string `prop:"authenticationWhitelist" is:"fixed"`
	// InitAuthenticationUser: Defines the first super user, as JSON of the form {"username":"…","password":"…"}.
	InitAuthenticationUser string `prop:"initAuthenticationUser" is:"fixed secret"`
	// InnerClientAuthenticationCredentials: Sets the credentials with which this server signs its own requests, as JSON of
	// the form {"accessKey":"…","secretKey":"…"}.
	InnerClientAuthenticationCredentials string `prop:"innerClientAuthenticationCredentials" is:"fixed secret"`
	// AuthorizationEnabled: If true, every request must be allowed by an ACL.
	AuthorizationEnabled bool `prop:"authorizationEnabled" is:"fixed"`
	// AuthorizationProvider: Names RocketMQ's class for authorization. It must be empty or name the default class.
	AuthorizationProvider string `prop:"authorizationProvider" is:"fixed"`
	// AuthorizationMetadataProvider: Names RocketMQ's class for storing policies. It must be empty or name the local
	// provider.
	AuthorizationMetadataProvider string `prop:"authorizationMetadataProvider" is:"fixed"`
	// AuthorizationStrategy: Names RocketMQ's stateless or stateful authorization strategy, or is empty. Skylark checks
	// every request in each case.
	AuthorizationStrategy string `prop:"authorizationStrategy" is:"fixed"`
	// AuthorizationWhitelist: Lists the request codes that need no ACL, separated by commas.
	AuthorizationWhitelist string `prop:"authorizationWhitelist" is:"fixed"`
	// MigrateAuthFromV1Enabled: If true, the broker imports the accounts of plain_acl.yml into ACL 2.0 at startup.
	MigrateAuthFromV1Enabled bool `prop:"migrateAuthFromV1Enabled" is:"fixed"`
	// UserCacheMaxNum: Limits the number of entries in the proxy's user cache.
	UserCacheMaxNum int `prop:"userCacheMaxNum" def:"1000" is:"1.." unit:"count"`
	// UserCacheExpiredSecond: seconds until a cached user is dropped.
	UserCacheExpiredSecond int `prop:"userCacheExpiredSecond" def:"600" is:"1.."`
	// UserCacheRefreshSecond: seconds until a cached user is read again.
	UserCacheRefreshSecond int `prop:"userCacheRefreshSecond" def:"60" is:"1.."`
	// AclCacheMaxNum: Limits the number of entries in the proxy's access policy cache.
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
