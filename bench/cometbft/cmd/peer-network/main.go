// Command peer-network runs four CometBFT validators on loopback addresses until its standard input closes or it
// receives a signal. It prints one line, "ready", on standard output when all validators are connected and produce
// blocks.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"
)

const (
	validators = 4
	portRPC    = 26657
	// The timeout for the validators to start.
	startMax = 30 * time.Second
	// The grace period before stopping validators are killed.
	stopMax = 5 * time.Second
	// The network counts as ready at this height.
	heightMin = 2
)

// The validators always connect to port 26656 of each other's addresses.
var portP2P = flag.Int("p2p-port", 26656, "port that listens for peers; with another value, the caller must relay port 26656 to it")

func main() {
	// A validator is killed when the thread that started it exits, so that thread must exit last.
	runtime.LockOSThread()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "peer-network:", err)
		os.Exit(1)
	}
}

func run() error {
	programs := flag.String("programs", "", "directory with cometbft and signed-node")
	settings := flag.String("config", "", "TOML file with settings that override CometBFT's defaults")
	application := flag.String("application", "kvstore", "kvstore, signed or signed_in_blocks")
	directory := flag.String("dir", "", "empty directory for the validators")
	collect := flag.Int("gogc", 100, "heap growth in percent that triggers garbage collection (GOGC)")
	address := flag.String("address", "127.0.91.1", "address of the first validator; the others use the following addresses")
	flag.Parse()
	first := net.ParseIP(*address).To4()
	if *programs == "" || *settings == "" || *directory == "" || !first.IsLoopback() || first[3] > 255-validators {
		return errors.New("--programs, --config and --dir are required; --address must be the first of four consecutive loopback addresses")
	}

	hosts := make([]string, validators)
	for index := range hosts {
		hosts[index] = net.IPv4(first[0], first[1], first[2], first[3]+byte(index)).String()
	}
	// Otherwise the validators of another network would be mistaken for ours.
	if err := free(hosts); err != nil {
		return err
	}

	setup := exec.Command(filepath.Join(*programs, "cometbft"), "testnet", "--v", strconv.Itoa(validators),
		"--o", *directory, "--config", *settings, "--starting-ip-address", *address)
	if output, err := setup.CombinedOutput(); err != nil {
		return fmt.Errorf("cometbft testnet: %w\n%s", err, output)
	}

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	left := make(chan struct{})
	go func() {
		// Standard input closes when the parent process exits.
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(left)
	}()

	program := "cometbft"
	if *application != "kvstore" {
		program = "signed-node"
	}
	ended := make(chan error, validators)
	var nodes []*exec.Cmd
	defer func() { end(nodes, ended) }()
	for index, host := range hosts {
		node, err := start(filepath.Join(*programs, program), filepath.Join(*directory, fmt.Sprint("node", index)), host, *application, *collect)
		if err != nil {
			return err
		}
		go func() { ended <- node.Wait() }()
		nodes = append(nodes, node)
	}

	announced := false
	deadline := time.Now().Add(startMax)
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-left:
			return nil
		case <-stop:
			return nil
		case err := <-ended:
			nodes = gone(nodes)
			return fmt.Errorf("a validator exited unexpectedly: %v\n%s", err, logTails(*directory))
		case <-tick.C:
			switch {
			case announced:
			case ready(hosts):
				announced = true
				fmt.Println("ready")
			case time.Now().After(deadline):
				return fmt.Errorf("the validators did not start within %v\n%s", startMax, logTails(*directory))
			}
		}
	}
}

// free fails if an address is in use.
func free(hosts []string) error {
	for _, host := range hosts {
		for _, port := range []int{*portP2P, portRPC} {
			listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
			if err != nil {
				return fmt.Errorf("another network may be running; stop it or use another --address: %w", err)
			}
			_ = listener.Close()
		}
	}
	return nil
}

func start(program, home, host, application string, collect int) (*exec.Cmd, error) {
	log, err := os.Create(home + ".log")
	if err != nil {
		return nil, fmt.Errorf("create a log: %w", err)
	}
	defer log.Close()
	node := exec.Command(program, "start", "--home", home, "--proxy_app", application,
		"--p2p.laddr", fmt.Sprintf("tcp://%s:%d", host, *portP2P), "--rpc.laddr", fmt.Sprintf("tcp://%s:%d", host, portRPC))
	node.Env = append(os.Environ(), fmt.Sprint("GOGC=", collect))
	node.Stdout, node.Stderr = log, log
	node.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := node.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	return node, nil
}

// end stops the validators and waits for them.
func end(nodes []*exec.Cmd, ended <-chan error) {
	for _, node := range nodes {
		_ = node.Process.Signal(syscall.SIGTERM)
	}
	deadline := time.After(stopMax)
	for left := len(nodes); left > 0; left-- {
		select {
		case <-ended:
		case <-deadline:
			// Signaling a process that has already exited fails, which is harmless.
			for _, node := range nodes {
				_ = node.Process.Kill()
			}
			deadline = nil
			left++
		}
	}
}

// gone records that one validator has exited. It does not matter which, because signaling a reaped process has no
// effect.
func gone(nodes []*exec.Cmd) []*exec.Cmd {
	alive := nodes[:0]
	for _, node := range nodes {
		if node.ProcessState == nil {
			alive = append(alive, node)
		}
	}
	return alive
}

// ready reports whether every validator is connected to all others and the chain is growing.
func ready(hosts []string) bool {
	for _, host := range hosts {
		var peers struct {
			Result struct {
				Peers string `json:"n_peers"`
			} `json:"result"`
		}
		var status struct {
			Result struct {
				Sync struct {
					Height     string `json:"latest_block_height"`
					CatchingUp bool   `json:"catching_up"`
				} `json:"sync_info"`
			} `json:"result"`
		}
		if get(host, "net_info", &peers) != nil || get(host, "status", &status) != nil {
			return false
		}
		height, err := strconv.Atoi(status.Result.Sync.Height)
		if err != nil || height < heightMin || status.Result.Sync.CatchingUp || peers.Result.Peers != strconv.Itoa(validators-1) {
			return false
		}
	}
	return true
}

func get(host, method string, reply any) error {
	client := http.Client{Timeout: 2 * time.Second}
	response, err := client.Get(fmt.Sprintf("http://%s:%d/%s", host, portRPC, method))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return json.NewDecoder(response.Body).Decode(reply)
}

// logTails returns the end of every validator's log.
func logTails(directory string) string {
	var words bytes.Buffer
	for index := range validators {
		name := filepath.Join(directory, fmt.Sprintf("node%d.log", index))
		if log, err := os.ReadFile(name); err == nil {
			fmt.Fprintf(&words, "%s:\n%s\n", name, log[max(0, len(log)-2000):])
		}
	}
	return words.String()
}
