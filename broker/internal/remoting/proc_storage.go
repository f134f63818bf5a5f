package remoting

import (
	"log/slog"
	"strconv"

	"skylark/broker/coldctr"
	"skylark/broker/internal/manage"
	"skylark/codec"
	"skylark/config"
	"skylark/reactor/rpc"
)

// storageProcessor serves CLEAN_EXPIRED_CONSUMEQUEUE (306), CLEAN_UNUSED_TOPIC (316), DELETE_EXPIRED_COMMITLOG (329),
// SET_COMMITLOG_READ_MODE (2004), UPDATE_COLD_DATA_FLOW_CTR_CONFIG (2001), REMOVE_COLD_DATA_FLOW_CTR_CONFIG (2002),
// GET_COLD_DATA_FLOW_CTR_INFO (2003). In Java: AdminBrokerProcessor.
type storageProcessor struct {
	manage *manage.Service
	cold   *coldctr.Control
	log    *slog.Logger
}

func (p *storageProcessor) cleanQueues(r *rpc.Request) response {
	return p.cleaned(r, p.manage.CleanExpiredQueues())
}

func (p *storageProcessor) cleanTopics(r *rpc.Request) response {
	return p.cleaned(r, p.manage.CleanUnusedTopics())
}

func (p *storageProcessor) cleanLog(r *rpc.Request) response {
	p.manage.DeleteExpiredFiles()
	return p.cleaned(r, 0)
}

func (p *storageProcessor) cleaned(r *rpc.Request, deleted int) response {
	p.log.Info("clean-up by command", "request", codec.RequestCodeName(r.Cmd.Code), "deleted", deleted, "remote",
		r.Conn().RemoteAddr())
	return response{}
}

// Modes of SET_COMMITLOG_READ_MODE: the numbers of madvise.
const (
	readModeNormal = 0
	readModeRandom = 1
)

func (p *storageProcessor) setReadMode(r *rpc.Request) response {
	text := r.Cmd.Get("READ_AHEAD_MODE")
	mode, err := strconv.Atoi(text)
	switch {
	case text == "":
		return failure(codec.RespSystemError, "set commitlog readahead mode param error")
	case err != nil:
		return failure(codec.RespSystemError, "set commitlog readahead mode failed")
	case mode != readModeNormal && mode != readModeRandom:
		return failure(codec.RespInvalidParameter, "set commitlog readahead mode param value error")
	default:
		p.manage.SetReadAhead(mode == readModeNormal)
		return response{remark: "set commitlog readahead mode success, mode: " + text}
	}
}

// setColdLimits takes lines of the form group=bytes. It refuses a malformed line, which Java only logs.
func (p *storageProcessor) setColdLimits(r *rpc.Request) response {
	file, err := config.Parse(string(r.Cmd.Body), "request body")
	if err != nil {
		return failuref(codec.RespSystemError, "string2Properties error: %v", err)
	}
	thresholds := map[string]int64{}
	for group, text := range file.Map() {
		v, err := strconv.ParseInt(text, 10, 64)
		if err != nil || codec.ValidateGroup(group) != nil {
			return failuref(codec.RespInvalidParameter, "%s=%s is not a group and a number of bytes", group, text)
		}
		thresholds[group] = v
	}
	for group, v := range thresholds {
		if err := p.cold.Set(group, v); err != nil {
			return failureIf(err, codec.RespSystemError)
		}
		p.log.Info("cold read threshold set", "group", group, "bytes", v, "remote", r.Conn().RemoteAddr())
	}
	return response{}
}

func (p *storageProcessor) removeColdLimit(r *rpc.Request) response {
	p.cold.Remove(string(r.Cmd.Body))
	return response{}
}

func (p *storageProcessor) coldInfo(*rpc.Request) response {
	return jsonBody(new(p.cold.Info()))
}
