package remoting

import (
	"skylark/broker/internal/delivery"
	"skylark/codec"
	"skylark/codec/fastjson"
	"skylark/reactor/rpc"
)

// timerProcessor serves GET_ALL_DELAY_OFFSET (45), GET_TIMER_CHECK_POINT (60), GET_TIMER_METRICS (61). In Java:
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
