package codec

// RetryCode returns the response code that refuses req for now. For a send it makes the producer try another broker:
// SYSTEM_BUSY does that only from Java 5.3.0 on, so older clients, and the Go client, get SERVICE_NOT_AVAILABLE.
func RetryCode(req *Command) int {
	switch req.Code {
	case ReqSendMessage, ReqSendMessageV2, ReqSendBatchMessage:
		if req.Version < Version530 {
			return RespServiceNotAvailable
		}
	}
	return RespSystemBusy
}
