// Command agent is the storage driver and the network policy agent of the test cluster. They share most of their
// dependencies, so one binary holds both.
//
//	agent csi-driver | policy-agent  [flags]
package main

import (
	"fmt"
	"os"

	"bizra.io/cluster/csi"
	"bizra.io/cluster/policy"
)

func main() {
	if len(os.Args) >= 2 {
		switch os.Args[1] {
		case "csi-driver":
			os.Exit(csi.Main(os.Args[2:]))
		case "policy-agent":
			os.Exit(policy.Main(os.Args[2:]))
		}
	}
	fmt.Fprintln(os.Stderr, "usage: agent csi-driver|policy-agent [flags]")
	os.Exit(2)
}
