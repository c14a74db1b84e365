package network

import (
	"errors"
	"fmt"
	"time"

	"github.com/vishvananda/netlink"
)

const (
	listAttempts = 50
	// listBackoff is added to the pause after each attempt, so that all attempts together take about 12 seconds.
	listBackoff = 10 * time.Millisecond
)

// list repeats a netlink dump that the kernel reports as inconsistent. That happens if another program, such as Docker
// or another cluster, changes a link or a route during the dump.
func list[T any](subject string, dump func() ([]T, error)) ([]T, error) {
	for attempt := 1; ; attempt++ {
		entries, err := dump()
		if err == nil {
			return entries, nil
		}
		if !errors.Is(err, netlink.ErrDumpInterrupted) || attempt == listAttempts {
			return nil, fmt.Errorf("listing %s: %w", subject, err)
		}
		time.Sleep(time.Duration(attempt) * listBackoff)
	}
}

func listLinks() ([]netlink.Link, error) {
	return list("links", netlink.LinkList)
}

func listRoutes() ([]netlink.Route, error) {
	return list("routes", func() ([]netlink.Route, error) { return netlink.RouteList(nil, netlink.FAMILY_ALL) })
}
