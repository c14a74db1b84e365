// Package csi is the storage driver of the test cluster. Each volume is an XFS image file on a loop device, so it has a
// real size, can fill up and can be expanded. One process on each node serves the kubelet's CSI calls, registers itself
// with the kubelet, and watches the API server to create, expand and delete the node's volumes. It therefore needs no
// provisioner, resizer or registrar sidecar.
package csi

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"k8s.io/klog/v2"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"bizra.io/cluster/internal/kube"
)

// Name is the name of the driver and of the provisioner in its StorageClass.
const Name = "volumes.bizra.test"

// Main runs the driver until it receives a signal, and returns the exit code.
func Main(arguments []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, arguments); err != nil {
		fmt.Fprintf(os.Stderr, "csi-driver: %v\n", err)
		return 1
	}
	return 0
}

func run(ctx context.Context, arguments []string) error {
	flags := flag.NewFlagSet("csi-driver", flag.ContinueOnError)
	node := flags.String("node", "", "name of this node")
	directory := flags.String("volumes", "", "directory of the node's volume images")
	kubeconfig := flags.String("kubeconfig", "", "path of the kubeconfig")
	kubelet := flags.String("kubelet-dir", "/var/lib/kubelet", "the kubelet's root directory")
	if err := flags.Parse(arguments); err != nil {
		return err
	}
	if *node == "" || *directory == "" || *kubeconfig == "" {
		return errors.New("--node, --volumes and --kubeconfig are required")
	}
	if err := os.MkdirAll(*directory, 0o700); err != nil {
		return fmt.Errorf("creating the volume directory: %w", err)
	}
	client, err := kube.NewClient(*kubeconfig)
	if err != nil {
		return err
	}
	store := &imageStore{directory: *directory}
	socket := filepath.Join(*kubelet, "plugins", Name, "csi.sock")

	failed := make(chan error, 3)
	server, err := serve(socket, failed, func(server *grpc.Server) {
		csi.RegisterIdentityServer(server, &identityService{})
		csi.RegisterNodeServer(server, &nodeService{node: *node, store: store})
	})
	if err != nil {
		return err
	}
	defer server.Stop()
	// Register last, because the kubelet calls the driver as soon as it finds the registration.
	registrar, err := serve(filepath.Join(*kubelet, "plugins_registry", Name+"-reg.sock"), failed, func(server *grpc.Server) {
		registration.RegisterRegistrationServer(server, &registrationService{endpoint: socket})
	})
	if err != nil {
		return err
	}
	defer registrar.Stop()
	go func() { failed <- newController(client, *node, store).run(ctx) }()
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	}
}

// serve listens on a socket, after removing any stale socket of a killed driver.
func serve(socket string, failed chan<- error, register func(*grpc.Server)) (*grpc.Server, error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o750); err != nil {
		return nil, err
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, fmt.Errorf("listening: %w", err)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(logFailures))
	register(server)
	go func() { failed <- server.Serve(listener) }()
	return server, nil
}

func logFailures(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	reply, err := handle(ctx, request)
	if err != nil {
		klog.ErrorS(err, "CSI call failed", "method", info.FullMethod)
	}
	return reply, err
}
