// Package policy enforces NetworkPolicies on one node of the test cluster, as a CNI plugin does in production. It
// watches the API server, renders nftables rules for the node's Pods, and applies them to the node's network namespace
// in one transaction.
//
// It supports networking.k8s.io/v1 NetworkPolicies for IPv4 or IPv6, in both directions: Pod and namespace selectors,
// address ranges, and ports by number, by range and (for ingress) by name. While the agent is down, the rules stay in
// place.
package policy

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"bizra.io/cluster/internal/kube"
)

const (
	// gathering is the debounce delay, which lets a burst of changes be rendered together.
	gathering = 20 * time.Millisecond
	// retry is the delay after the kernel rejects the rules.
	retry = time.Second
)

// Main runs the agent until it receives a signal, and returns the exit code.
func Main(arguments []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, arguments); err != nil {
		fmt.Fprintf(os.Stderr, "policy-agent: %v\n", err)
		return 1
	}
	return 0
}

func run(ctx context.Context, arguments []string) error {
	flags := flag.NewFlagSet("policy-agent", flag.ContinueOnError)
	node := flags.String("node", "", "name of this node")
	host := flags.String("host", "", "address of the machine that runs the API server and the nodes; it may reach every Pod")
	kubeconfig := flags.String("kubeconfig", "", "path of the kubeconfig")
	if err := flags.Parse(arguments); err != nil {
		return err
	}
	if *node == "" || *kubeconfig == "" {
		return errors.New("--node, --host and --kubeconfig are required")
	}
	address, err := netip.ParseAddr(*host)
	if err != nil {
		return fmt.Errorf("--host: %w", err)
	}
	client, err := kube.NewClient(*kubeconfig)
	if err != nil {
		return err
	}
	return follow(ctx, client, *node, address)
}

// follow renders and applies the rules after every change, until its context is canceled.
func follow(ctx context.Context, client *kube.Client, node string, host netip.Addr) error {
	pods := kube.NewCache(client.Core, "pods", &core.Pod{})
	namespaces := kube.NewCache(client.Core, "namespaces", &core.Namespace{})
	policies := kube.NewCache(client.Networking, "networkpolicies", &networking.NetworkPolicy{})
	changed := make(chan struct{}, 1)
	notice := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	handler := cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { notice() }, UpdateFunc: func(_, _ any) { notice() }, DeleteFunc: func(any) { notice() },
	}
	informers := []cache.SharedIndexInformer{pods.Informer, namespaces.Informer, policies.Informer}
	for _, informer := range informers {
		if _, err := informer.AddEventHandler(handler); err != nil {
			return fmt.Errorf("watching: %w", err)
		}
	}
	if err := kube.Start(ctx, informers...); err != nil {
		return err
	}
	notice()

	applied := ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			time.Sleep(gathering)
		}
		inputs := Inputs{Node: node, Host: host}
		// Listing from the caches cannot fail.
		inputs.Pods, _ = pods.List(labels.Everything())
		inputs.Namespaces, _ = namespaces.List(labels.Everything())
		inputs.Policies, _ = policies.List(labels.Everything())
		rules := inputs.Render()
		if rules == applied {
			continue
		}
		if err := apply(ctx, rules); err != nil {
			klog.ErrorS(err, "Failed to apply the rules; keeping the previous ones")
			time.AfterFunc(retry, notice)
			continue
		}
		applied = rules
		klog.InfoS("New rules", "closedPods", strings.Count(rules, closedMark))
	}
}

// apply replaces the whole table in one transaction.
func apply(ctx context.Context, rules string) error {
	command := exec.CommandContext(ctx, "nft", "-f", "-")
	command.Stdin = strings.NewReader(rules)
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, output)
	}
	return nil
}
