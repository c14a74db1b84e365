package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cometbft/cometbft/rpc/client/http"
	"github.com/cometbft/cometbft/types"
)

// The number of undelivered events at which a node cancels the subscription.
const noticesMax = 10_000

// headers records when a client that subscribes to one node learns that each block is final.
//
// It subscribes to headers, not blocks. A block event carries all results as JSON, and encoding and decoding them would
// cost both sides more than a real client needs. The measured latency is therefore a lower bound for a CometBFT client.
type headers struct {
	client *http.HTTP

	mutex sync.Mutex
	// Indexed by height. A height whose event was lost counts as known when the next event arrives.
	seen map[int64]time.Time
	last int64
	// The time in each header, and whether its block holds transactions.
	stamps map[int64]time.Time
	filled map[int64]bool
}

// watch subscribes to a node's headers.
func watch(ctx context.Context, node string) (*headers, error) {
	client, err := http.New("tcp://"+node, "/websocket")
	if err != nil {
		return nil, fmt.Errorf("use %s: %w", node, err)
	}
	if err := client.Start(); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", node, err)
	}
	events, err := client.Subscribe(ctx, "load", types.EventQueryNewBlockHeader.String(), noticesMax)
	if err != nil {
		return nil, fmt.Errorf("subscribe at %s: %w", node, err)
	}
	headers := &headers{
		client: client,
		seen:   make(map[int64]time.Time), stamps: make(map[int64]time.Time), filled: make(map[int64]bool),
	}
	go func() {
		for event := range events {
			if data, ok := event.Data.(types.EventDataNewBlockHeader); ok {
				headers.add(data.Header, time.Now())
			}
		}
	}()
	return headers, nil
}

func (h *headers) add(header types.Header, now time.Time) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.last > 0 {
		for height := h.last + 1; height < header.Height; height++ {
			h.seen[height] = now
			// The content of this block is unknown, so it must be read.
			h.filled[height] = true
		}
	}
	h.seen[header.Height] = now
	h.last = max(h.last, header.Height)
	h.stamps[header.Height] = header.Time
	h.filled[header.Height] = string(header.DataHash) != string(emptyBlock)
}

// known returns the time at which a block was known to be final.
func (h *headers) known(height int64) (time.Time, bool) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	seen, known := h.seen[height]
	return seen, known
}

// stamped returns the time in a block's header.
func (h *headers) stamped(height int64) (time.Time, bool) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	stamp, known := h.stamps[height]
	return stamp, known
}

var emptyBlock = types.Txs{}.Hash()
