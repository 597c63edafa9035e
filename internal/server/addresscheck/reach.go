package addresscheck

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
)

var errOtherNode = errors.New("another node or server answers there")

// reach returns nil if a node answers at its address for a listener.
func (c *Checker) reach(ctx context.Context, cluster string, b *metadata.Broker, q question) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	addr := registered(b, q.Listener)
	conn, err := c.opt.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the answer has come, or does not matter
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if !q.TLS {
		return identify(conn, cluster, int32(b.Node))
	}

	// The node need not trust the CA of its clients' listener. It sends no secret, and the answer has no authority.
	host, _, _ := net.SplitHostPort(addr) // the dial has accepted it
	conf := &tls.Config{ServerName: host, InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	if c.opt.Certificate != nil {
		conf.Certificates = []tls.Certificate{*c.opt.Certificate()}
	}
	secured := tls.Client(conn, conf)
	if err := secured.HandshakeContext(ctx); err != nil {
		return err
	}

	// A listener that refuses the node's certificate does so after the handshake, and tells a node nothing more.
	err = identify(secured, cluster, int32(b.Node))
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		return nil
	}
	return err
}

// identify sends ApiVersions, which needs no login. From version 5 on, only the node that it names accepts it (KIP-1242).
func identify(conn io.ReadWriter, cluster string, node int32) error {
	const correlationID = 1
	req := &kmsg.ApiVersionsRequest{
		Version: 5, ClientSoftwareName: "chronik", ClientSoftwareVersion: "address-check", ClusterID: &cluster, NodeID: node,
	}
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("chronik-address-check"))
	if _, err := conn.Write(format.AppendRequest(nil, req, correlationID)); err != nil {
		return err
	}

	var head struct {
		Size, CorrelationID int32
		ErrorCode           int16
	}
	if err := binary.Read(conn, binary.BigEndian, &head); err != nil {
		return fmt.Errorf("no response: %w", err)
	}
	if head.CorrelationID != correlationID || head.ErrorCode != 0 {
		return errOtherNode
	}

	// A connection that closes with unread bytes would look reset to the node.
	const rest = 4 + 2 // of Size, in head
	_, err := io.CopyN(io.Discard, conn, int64(head.Size)-rest)
	return err
}

// FullName returns the fully qualified name of this machine, or "". In a pod, it comes from /etc/hosts.
func FullName(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	host, err := os.Hostname()
	if err != nil {
		return ""
	}
	name, _ := (&net.Resolver{PreferGo: true}).LookupCNAME(ctx, host) // empty after an error
	return strings.TrimSuffix(name, ".")
}
