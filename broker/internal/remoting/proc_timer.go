package remoting

import (
	"skylark/broker/internal/delivery"
	"skylark/codec"
	"skylark/codec/fastjson"
	"skylark/reactor/rpc"
)

// timerProcessor serves GET_ALL_DELAY_OFFSET (45), GET_TIMER_CHECK_POINT (60), GET_TIMER_METRICS (61),
// SWITCH_TIMER_ENGINE (5001). In Java:
// AdminBrokerProcessor.
type timerProcessor struct {
	delivery *delivery.Service
}

var timerDisabled = failure(codec.RespSystemError, "The timer wheel is not enabled (timerWheelEnable)")

func (p *timerProcessor) delayOffsets(*rpc.Request) response {
	return bodyResult(p.delivery.Engines().Schedule.JSON())
}

func (p *timerProcessor) checkpoint(*rpc.Request) response {
	t := p.delivery.Engines().Timer
	if t == nil {
		return timerDisabled
	}
	cp := t.Checkpoint()
	return response{body: cp.Encode()}
}

func (p *timerProcessor) metrics(*rpc.Request) response {
	t := p.delivery.Engines().Timer
	if t == nil {
		return timerDisabled
	}
	return bodyResult(fastjson.Marshal(new(t.Metrics())))
}

func (p *timerProcessor) switchEngine(_ *rpc.Request, h *codec.SwitchTimerEngineRequestHeader) response {
	switch {
	case p.delivery.Engines().Timer == nil:
		return failure(codec.RespInvalidParameter, timerDisabled.remark)
	case h.Engine != "F":
		return failure(codec.RespInvalidParameter, "the only timer engine is F, the wheel in files")
	}
	return response{}
}
