package load

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"
)

const (
	// How often a connection checks for transactions that are due.
	tick = 5 * time.Millisecond
	// A node that accepts no data for this long is considered stuck.
	writeMax = 10 * time.Second
	// The size of a connection's read and write buffers, in bytes.
	bufferSize = 1 << 16
)

// This text appears only in the response to an accepted transaction.
var admission = []byte(`"result":{"code":0,`)

// buffered sends all requests that are due together in one write, which saves both sides many system calls.
type buffered struct {
	net.Conn
	mutex     sync.Mutex
	writer    *bufio.Writer
	connected bool
}

// Write buffers all data except the handshake.
func (b *buffered) Write(bytes []byte) (int, error) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	count, err := b.writer.Write(bytes)
	if err == nil && !b.connected {
		b.connected = true
		err = b.writer.Flush()
	}
	return count, err
}

// release flushes the buffer.
func (b *buffered) release() error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	return b.writer.Flush()
}

// replies counts the nodes' responses to submissions.
type replies struct {
	mutex    sync.Mutex
	sent     int
	admitted int
	rejected map[string]int
	errors   []string
}

func (a *replies) fail(err error) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	a.errors = append(a.errors, err.Error())
}

// submit sends every stride-th request, starting at first, when it is due. It returns when all are sent or the deadline
// has passed.
func submit(node string, requests [][]byte, first, stride int, due func(int) time.Time, deadline time.Time, replies *replies) {
	var output *buffered
	dialer := websocket.Dialer{
		ReadBufferSize: bufferSize,
		NetDial: func(network, address string) (net.Conn, error) {
			connection, err := net.Dial(network, address)
			output = &buffered{Conn: connection, writer: bufio.NewWriterSize(connection, bufferSize)}
			return output, err
		},
	}
	connection, _, err := dialer.Dial("ws://"+node+"/websocket", nil)
	if err != nil {
		replies.fail(fmt.Errorf("connect to %s: %w", node, err))
		return
	}
	defer connection.Close()
	closing := make(chan struct{})
	var reading sync.WaitGroup
	reading.Go(func() { listen(connection, replies, closing) })

	sent := 0
	for index := first; index < len(requests); index += stride {
		if wait := time.Until(due(index)); wait > 0 {
			if err = output.release(); err != nil {
				break
			}
			time.Sleep(max(wait, tick))
		}
		if time.Now().After(deadline) {
			break
		}
		_ = connection.SetWriteDeadline(time.Now().Add(writeMax))
		if err = connection.WriteMessage(websocket.TextMessage, requests[index]); err != nil {
			break
		}
		sent++
	}
	if err == nil {
		err = output.release()
	}
	if err != nil {
		replies.fail(fmt.Errorf("submit to %s: %w", node, err))
	}
	replies.mutex.Lock()
	replies.sent += sent
	replies.mutex.Unlock()
	// Responses may still be in flight.
	time.Sleep(time.Until(deadline))
	close(closing)
	_ = connection.SetReadDeadline(time.Now())
	reading.Wait()
}

// listen counts responses until the connection closes.
func listen(connection *websocket.Conn, replies *replies, closing <-chan struct{}) {
	for {
		_, text, err := connection.ReadMessage()
		if err != nil {
			select {
			case <-closing:
			default:
				replies.fail(fmt.Errorf("read responses: %w", err))
			}
			return
		}
		// Most responses are successes, and parsing them all would take much of the load generator's CPU time.
		if bytes.Contains(text, admission) {
			replies.mutex.Lock()
			replies.admitted++
			replies.mutex.Unlock()
			continue
		}
		var reply struct {
			Result struct {
				Code uint32 `json:"code"`
				Log  string `json:"log"`
			} `json:"result"`
			Error *struct {
				Message string `json:"message"`
				Data    string `json:"data"`
			} `json:"error"`
		}
		reason := ""
		if err := json.Unmarshal(text, &reply); err != nil {
			reason = "unreadable answer"
		} else if reply.Error != nil {
			// The rest of the message consists of numbers.
			reason, _, _ = strings.Cut(reply.Error.Message+": "+reply.Error.Data, ":")
			if reply.Error.Data != "" {
				reason, _, _ = strings.Cut(reply.Error.Data, ":")
			}
		} else if reply.Result.Code != 0 {
			reason = reply.Result.Log
		}
		replies.mutex.Lock()
		if reason == "" {
			replies.admitted++
		} else {
			replies.rejected[reason]++
		}
		replies.mutex.Unlock()
	}
}
