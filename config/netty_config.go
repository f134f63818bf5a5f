package config

import "time"

// NettyServerConfig is Java's org.apache.rocketmq.remoting.netty.NettyServerConfig: the listening side.
// Thread counts of netty have no meaning here; they are read so that files load. See OwnConfig for what
// has.
type NettyServerConfig struct {
	// BindAddress: Sets the local address on which the server listens.
	BindAddress string `prop:"bindAddress" def:"0.0.0.0"`
	// ListenPort: Sets the port that clients connect to. A broker also listens on this port minus 2, for clients that use
	// the VIP channel.
	ListenPort int `prop:"listenPort" is:"..65535" unit:"-"`
	// ServerWorkerThreads: Java: netty workers behind the selectors.
	ServerWorkerThreads int `prop:"serverWorkerThreads" def:"8" is:"1.."`
	// ServerCallbackExecutorThreads: Java: workers for callbacks; 0 means 4.
	ServerCallbackExecutorThreads int `prop:"serverCallbackExecutorThreads" is:"..1024"`
	// ServerSelectorThreads: Java: IO threads. Event loops are set by reactorLoops.
	ServerSelectorThreads int `prop:"serverSelectorThreads" def:"3" is:"1.."`
	// ServerOnewaySemaphoreValue: one-way requests to clients under way.
	ServerOnewaySemaphoreValue int `prop:"serverOnewaySemaphoreValue" def:"256" is:"1.."`
	// ServerAsyncSemaphoreValue: asynchronous requests to clients under way.
	ServerAsyncSemaphoreValue int `prop:"serverAsyncSemaphoreValue" def:"64" is:"1.."`
	// ServerChannelMaxIdleTimeSeconds: Sets how long a connection may be idle before it is closed.
	ServerChannelMaxIdleTimeSeconds int `prop:"serverChannelMaxIdleTimeSeconds" def:"120" is:"1.. live" unit:"s"`
	// ServerSocketSndBufSize: Sets the size of each socket's send buffer. With 0, the kernel chooses it.
	ServerSocketSndBufSize int `prop:"serverSocketSndBufSize" unit:"bytes"`
	// ServerSocketRcvBufSize: Sets the size of each socket's receive buffer. With 0, the kernel chooses it.
	ServerSocketRcvBufSize int `prop:"serverSocketRcvBufSize" unit:"bytes"`
	// WriteBufferHighWaterMark: bytes waiting for a connection from which it counts as not writable; 0 =
	// netty's 64 KiB.
	WriteBufferHighWaterMark int `prop:"writeBufferHighWaterMark"`
	// WriteBufferLowWaterMark: bytes from which it counts as writable again; 0 = netty's 32 KiB.
	WriteBufferLowWaterMark int `prop:"writeBufferLowWaterMark"`
	// ServerSocketBacklog: Limits the number of connections that may wait to be accepted.
	ServerSocketBacklog int `prop:"serverSocketBacklog" def:"1024" is:"1.." unit:"count"`
	// ServerNettyWorkerGroupEnable: Java: requests leave the selector threads.
	ServerNettyWorkerGroupEnable bool `prop:"serverNettyWorkerGroupEnable" def:"true"`
	// ServerPooledByteBufAllocatorEnable: Java: pooled buffers.
	ServerPooledByteBufAllocatorEnable bool `prop:"serverPooledByteBufAllocatorEnable" def:"true"`
	// EnableShutdownGracefully: If true, a name server that is stopping first tells its clients to reconnect (GO_AWAY).
	EnableShutdownGracefully bool `prop:"enableShutdownGracefully"`
	// ShutdownWaitTimeSeconds: Sets how long clients have to leave when enableShutdownGracefully is true.
	ShutdownWaitTimeSeconds int `prop:"shutdownWaitTimeSeconds" def:"30" unit:"s"`
	// UseEpollNativeSelector: Java: native epoll. Here see reactor.
	UseEpollNativeSelector bool `prop:"useEpollNativeSelector"`
}

// NettyClientConfig is Java's org.apache.rocketmq.remoting.netty.NettyClientConfig: connections the server
// opens itself, to name servers, controllers and other brokers.
type NettyClientConfig struct {
	// ClientWorkerThreads: Java: netty workers of the outgoing side.
	ClientWorkerThreads int `prop:"clientWorkerThreads" def:"4" is:"1.."`
	// ClientCallbackExecutorThreads: Java: workers for callbacks; cpu.
	ClientCallbackExecutorThreads int `prop:"clientCallbackExecutorThreads" is:"1.."`
	// ClientOnewaySemaphoreValue: one-way requests under way.
	ClientOnewaySemaphoreValue int `prop:"clientOnewaySemaphoreValue" def:"65535" is:"1.."`
	// ClientAsyncSemaphoreValue: asynchronous requests under way.
	ClientAsyncSemaphoreValue int `prop:"clientAsyncSemaphoreValue" def:"65535" is:"1.."`
	// ConnectTimeoutMillis: Sets the timeout for opening a connection to another server.
	ConnectTimeoutMillis int `prop:"connectTimeoutMillis" def:"3000" is:"1.." unit:"ms"`
	// ChannelNotActiveInterval: milliseconds; unused in 5.x.
	ChannelNotActiveInterval int64 `prop:"channelNotActiveInterval" def:"60000" is:"1.."`
	// IsScanAvailableNameSrv: keep testing which name servers answer.
	IsScanAvailableNameSrv bool `prop:"isScanAvailableNameSrv" def:"true" old:"scanAvailableNameSrv"`
	// ClientChannelMaxIdleTimeSeconds: seconds without traffic until an outgoing connection is closed.
	ClientChannelMaxIdleTimeSeconds int `prop:"clientChannelMaxIdleTimeSeconds" def:"120" is:"1.."`
	// ClientSocketSndBufSize: bytes of the kernel's send buffer; 0 leaves it to the kernel.
	ClientSocketSndBufSize int `prop:"clientSocketSndBufSize"`
	// ClientSocketRcvBufSize: bytes of the kernel's receive buffer; 0 leaves it to the kernel.
	ClientSocketRcvBufSize int `prop:"clientSocketRcvBufSize"`
	// ClientPooledByteBufAllocatorEnable: Java: pooled buffers.
	ClientPooledByteBufAllocatorEnable bool `prop:"clientPooledByteBufAllocatorEnable"`
	// ClientCloseSocketIfTimeout: close an outgoing connection when a request on it times out.
	ClientCloseSocketIfTimeout bool `prop:"clientCloseSocketIfTimeout" def:"true"`
	// UseTLS: If true, connections to name servers and brokers use TLS.
	UseTLS bool `prop:"useTLS" is:"fixed"`
	// SocksProxyConfig: SOCKS proxies as JSON by address range.
	SocksProxyConfig string `prop:"socksProxyConfig" def:"{}" is:"secret"`
	// WriteBufferHighWaterMark: bytes waiting for a connection from which it counts as not writable; 0 =
	// default.
	WriteBufferHighWaterMark int `prop:"writeBufferHighWaterMark"`
	// WriteBufferLowWaterMark: bytes from which it counts as writable again; 0 = default.
	WriteBufferLowWaterMark int `prop:"writeBufferLowWaterMark"`
	// DisableCallbackExecutor: Java: run callbacks on the IO threads.
	DisableCallbackExecutor bool `prop:"disableCallbackExecutor"`
	// DisableNettyWorkerGroup: Java: no netty workers.
	DisableNettyWorkerGroup bool `prop:"disableNettyWorkerGroup"`
	// MaxReconnectIntervalTimeSeconds: seconds between tries to reconnect, at most.
	MaxReconnectIntervalTimeSeconds int64 `prop:"maxReconnectIntervalTimeSeconds" def:"60" is:"1.."`
	// EnableReconnectForGoAway: reconnect when the other side says GO_AWAY.
	EnableReconnectForGoAway bool `prop:"enableReconnectForGoAway" def:"true"`
}

// IdleTimeout returns the current serverChannelMaxIdleTimeSeconds.
func (s *Set) IdleTimeout() time.Duration {
	return time.Duration(s.Server().ServerChannelMaxIdleTimeSeconds) * time.Second
}
