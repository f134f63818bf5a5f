package main

import (
	"encoding/binary"
	"slices"
	"strconv"
	"sync"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/crc"
	"skylark/reactor"
	"skylark/zerocopy"
)

const (
	// reqReport is a follower's only request. Its body is the number of bytes that the follower has.
	reqReport = 32000
	// recordOverhead stands for the header, topic and properties of a record.
	recordOverhead = 200
	// A pull gets pulledRecords of recordBytes, from the last pulledBytes of the ring in turn.
	pulledRecords, recordBytes, pulledBytes = 32, 1024 + recordOverhead, 64 << 20
)

// Headers of responses, up to their opaque. That of a send has a broker's usual length.
const (
	sendHeader = `{"code":0,"extFields":{"MSG_REGION":"DefaultRegion","TRACE_ON":"true",` +
		`"msgId":"00000000000000000000000000000000","queueId":"0","queueOffset":"100000"},"flag":1,"opaque":`
	pullHeader = `{"code":0,"extFields":{"nextBeginOffset":"1"},"flag":1,"opaque":`
	// otherHeader with otherBody passes for the answer to each question of the load generator.
	otherHeader = `{"code":0,"extFields":{"offset":"1"},"flag":1,"opaque":`
	otherBody   = `{"perm":6,"readQueueNums":8,"writeQueueNums":8}`
)

// master is the handler of all connections.
type master struct {
	mu        sync.Mutex
	log       []byte
	at        int // where in log the next record goes
	written   int // bytes in all
	followers []reactor.Conn
	copied    []int // by follower; there is one for each that is expected
	waiting   []responses
	spare     [][]byte

	records func() []byte
	pulled  int // where in records the next pull begins
}

// responses wait until all followers have so many bytes.
type responses struct {
	conn    reactor.Conn
	written int
	frames  []byte
}

func newMaster(ring []byte, followers int) *master {
	log := ring[:len(ring)-pulledBytes]
	return &master{log: log, copied: make([]int, followers), records: sync.OnceValue(func() []byte {
		records := ring[len(log):]
		for at := 0; at+recordBytes <= len(records); at += recordBytes {
			binary.BigEndian.PutUint32(records[at:], recordBytes)
		}
		return records
	})}
}

func (*master) OnOpen(reactor.Conn) error   { return nil }
func (*master) OnClose(reactor.Conn, error) {}

func (m *master) OnFrames(c reactor.Conn, frames []codec.Frame, out *reactor.Outbox) {
	var cmd codec.Command
	var sums [reactor.MaxBatchFrames]uint32
	sends := frames[:0]
	for _, f := range frames {
		req, err := client.PeekAnswer(f, &cmd)
		if err != nil {
			c.Close(err)
			return
		}
		switch req.Code {
		case codec.ReqSendMessageV2, codec.ReqSendBatchMessage:
			sums[len(sends)], sends = crc.IEEE(f.Body), append(sends, f)
			out.SetBuffer(appendHeader(out.Buffer(), sendHeader, req.Opaque, 0))
		case codec.ReqPullMessage:
			m.pull(req.Opaque, out)
		case reqReport:
			m.report(c, int(binary.BigEndian.Uint64(f.Body)))
		default:
			out.SetBuffer(append(appendHeader(out.Buffer(), otherHeader, req.Opaque, len(otherBody)), otherBody...))
		}
	}
	if len(sends) > 0 {
		m.store(c, sends, sums[:], out)
	}
}

func appendHeader(b []byte, header string, opaque int32, bodyBytes int) []byte {
	start := len(b)
	b = append(append(b, make([]byte, 8)...), header...)
	b = append(strconv.AppendInt(b, int64(opaque), 10), '}')
	n := len(b) - start - 8
	binary.BigEndian.PutUint32(b[start:], uint32(4+n+bodyBytes))
	binary.BigEndian.PutUint32(b[start+4:], uint32(n))
	return b
}

// store appends the sends of one turn. With followers it takes their responses out of the outbox.
func (m *master) store(c reactor.Conn, sends []codec.Frame, sums []uint32, out *reactor.Outbox) {
	size := 0
	for _, f := range sends {
		size += recordOverhead + len(f.Body)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.at+size > len(m.log) {
		m.at = 0
	}
	for i, f := range sends {
		binary.BigEndian.PutUint32(m.log[m.at:], sums[i])
		m.at += recordOverhead + copy(m.log[m.at+recordOverhead:], f.Body)
	}
	if m.written += size; len(m.copied) == 0 {
		return
	}
	for _, f := range m.followers {
		_ = f.Send(m.log[m.at-size : m.at]) // without a follower the sends time out
	}
	m.waiting = append(m.waiting, responses{c, m.written, out.Buffer()})
	out.SetBuffer(nil)
	if last := len(m.spare) - 1; last >= 0 {
		out.SetBuffer(m.spare[last])
		m.spare = m.spare[:last]
	}
}

// report releases the responses whose records all followers have.
func (m *master) report(c reactor.Conn, copied int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.Index(m.followers, c)
	if i < 0 {
		i, m.followers = len(m.followers), append(m.followers, c)
	}
	m.copied[i] = copied
	least, done := slices.Min(m.copied), 0
	for ; done < len(m.waiting) && m.waiting[done].written <= least; done++ {
		r := m.waiting[done]
		_ = r.conn.Send(r.frames) // a closed connection needs none
		m.spare = append(m.spare, r.frames[:0])
	}
	m.waiting = slices.Delete(m.waiting, 0, done)
}

func (m *master) pull(opaque int32, out *reactor.Outbox) {
	const size = pulledRecords * recordBytes
	m.mu.Lock()
	if m.pulled += size; m.pulled+size > pulledBytes {
		m.pulled = 0
	}
	from := m.pulled
	m.mu.Unlock()
	out.SetBuffer(appendHeader(out.Buffer(), pullHeader, opaque, size))
	var body zerocopy.Segments
	body.Add(zerocopy.Segment{Bytes: m.records()[from : from+size]})
	out.AddSegments(&body)
}
