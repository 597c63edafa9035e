package dev

import (
	"fmt"
	"io"
	"net"
	"path/filepath"

	"chronik/internal/cli/devcluster"
)

// writePorts says which ports a container must publish. Clients connect to each node, and the container cannot see
// whether one is missing.
func writePorts(out io.Writer, dc *devcluster.Cluster) {
	first, last := dc.Nodes[0], dc.Nodes[len(dc.Nodes)-1]
	fmt.Fprintln(out, "This is a container. For clients on the host, it must publish the port of each node:")
	fmt.Fprintf(out, "  %s  for Kafka\n", publishFlag(first.Kafka, last.Kafka))
	fmt.Fprintf(out, "  %s  for the web console and commands like 'status'\n", publishFlag(first.Admin, last.Admin))
	if first.Registry != "" && last.Registry != "" {
		fmt.Fprintf(out, "  %s  for the schema registry\n", publishFlag(first.Registry, last.Registry))
	}
	if len(dc.Nodes) > 1 {
		fmt.Fprintln(out, "With --nodes 1, one port is enough.")
	}
	fmt.Fprintln(out)
}

// publishFlag returns the flag of 'docker run' for the ports from the first address to the last.
func publishFlag(first, last string) string {
	_, ports, _ := net.SplitHostPort(first) // the nodes listen there
	if _, end, _ := net.SplitHostPort(last); end != ports {
		ports += "-" + end
	}
	return "-p 127.0.0.1:" + ports + ":" + ports
}

// writeSecureContainerSteps is writeSecureSteps for a container, which does not get the variables of the user's shell.
func writeSecureContainerSteps(out io.Writer, program, clientFile string) {
	fmt.Fprintln(out, "Authenticate as the administrator, and create a topic in another terminal:")
	fmt.Fprintf(out, "  %s topic create orders --client %s\n", program, clientFile)
	fmt.Fprintf(out, "For clients on the host, copy that file and the CA, and correct ssl.truststore.location:\n"+
		"  docker cp CONTAINER:%s .\n", filepath.Dir(clientFile))
}
