package broker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

// clientTLS returns the settings of a client that trusts the CA. pair has the files of its certificate, if it has one.
func clientTLS(t *testing.T, ca *certstest.CA, pair ...string) *tls.Config {
	t.Helper()
	pem, err := os.ReadFile(ca.File)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{RootCAs: x509.NewCertPool()}
	conf.RootCAs.AppendCertsFromPEM(pem)
	if len(pair) > 0 {
		own, err := tls.LoadX509KeyPair(pair[0], pair[1])
		if err != nil {
			t.Fatal(err)
		}
		conf.Certificates = []tls.Certificate{own}
	}
	return conf
}

// A27: a client gets the addresses for the listener on which it is connected, also for coordinators.
func TestListenersHaveOwnAddresses(t *testing.T) {
	ca := certstest.New(t)
	cert, key := ca.Node(1)
	outside, host := testkit.Addr(t), testkit.Addr(t)
	_, port, _ := net.SplitHostPort(outside)
	cfg := testConfig(t, map[string]string{
		"kafka.listeners": fmt.Sprintf("outside=plaintext+ssl://%s?advertised=localhost:%s,host=plaintext://%s",
			outside, port, host),
		"tls.cert": cert, "tls.key": key,
	})
	b := standalone(t, cfg, vfs.NewCrashableMem())
	for _, tc := range []struct {
		seed, want string
		tls        bool
	}{
		{cfg.Kafka.Listen, cfg.Kafka.Listen, false},
		{outside, "localhost:" + port, false},
		{"localhost:" + port, "localhost:" + port, true},
		{host, host, false},
	} {
		opts := []kgo.Opt{
			kgo.SeedBrokers(tc.seed), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"),
			kgo.ConsumerGroup("g" + tc.seed), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		}
		if tc.tls {
			opts = append(opts, kgo.DialTLSConfig(clientTLS(t, ca)))
		}
		cl := client(t, cfg, opts...)
		brokers, err := kadm.NewClient(cl).ListBrokers(t.Context())
		if err != nil || len(brokers) != 1 ||
			net.JoinHostPort(brokers[0].Host, fmt.Sprint(brokers[0].Port)) != tc.want {
			t.Fatalf("%s: brokers %+v, %v; want %s", tc.seed, brokers, err, tc.want)
		}
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord(tc.seed)).FirstErr(); err != nil {
			t.Fatalf("%s: %v", tc.seed, err)
		}
		if rs := cl.PollFetches(t.Context()); rs.Err() != nil || rs.Empty() { // finds the group's coordinator
			t.Errorf("%s: %v", tc.seed, rs.Err())
		}
	}
	if l := b.session().meta.Image().Broker(1).Listeners; len(l) != 2 || l[0].Name != "host" {
		t.Errorf("registered: %+v", l)
	}
}

// A23: a certificate is replaced under load without a failed request, and new connections get the new one.
func TestCertificateIsReplacedUnderLoad(t *testing.T) {
	ca := certstest.New(t)
	cert, key := ca.Issue("served", certs.Request{Node: 1, Names: []string{"127.0.0.1"}})
	cfg := testConfig(t, map[string]string{"kafka.security": "ssl", "tls.cert": cert, "tls.key": key})
	b := standalone(t, cfg, vfs.NewCrashableMem())
	var serial atomic.Pointer[string] // of the certificate that the last connection got
	conf := clientTLS(t, ca)
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		got := certs.Serial(s.PeerCertificates[0])
		serial.Store(&got)
		return nil
	}
	produce := func() error {
		cl, err := kgo.NewClient(kgo.SeedBrokers(cfg.Kafka.Listen), kgo.AllowAutoTopicCreation(),
			kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(conf))
		if err != nil {
			return err
		}
		defer cl.Close()
		return cl.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr()
	}
	if err := produce(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	load := make(chan error, 1)
	steady := client(t, cfg, kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(clientTLS(t, ca)), kgo.RecordRetries(0))
	go func() {
		for ctx.Err() == nil {
			if err := steady.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
				load <- err
				return
			}
		}
		load <- nil
	}()
	for range 5 {
		ca.Issue("served", certs.Request{Node: 1, Names: []string{"127.0.0.1"}})
		b.certs.Reloader.Read()
		if err := produce(); err != nil {
			t.Fatal(err)
		}
		if want := certs.Serial(b.certs.Identity.Certificate().Leaf); *serial.Load() != want {
			t.Errorf("a new connection got %s, not the new certificate %s", *serial.Load(), want)
		}
	}
	cancel()
	if err := <-load; err != nil {
		t.Errorf("a request failed: %v", err)
	}
}

// A21: a revoked certificate is refused, and the connections that have it are closed.
func TestClientCertificates(t *testing.T) {
	ca := certstest.New(t)
	cert, key := ca.Node(1)
	cfg := testConfig(t, map[string]string{
		"kafka.security": "ssl", "kafka.client_cert": "required", "tls.cert": cert, "tls.key": key, "tls.ca": ca.File,
		"auth.principal": "RULE:^CN=(.*)$/$1/",
	})
	b := standalone(t, cfg, vfs.NewCrashableMem())
	pair := make([]string, 2)
	pair[0], pair[1] = ca.Client("billing")
	conf := clientTLS(t, ca, pair...)
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(conf))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if c := b.session().wire.Clients()[0]; c.User != "billing" || !c.TLS || c.Certificate == "" {
		t.Errorf("%+v", c)
	}
	refused := func(conf *tls.Config) error { // with TLS 1.3 the client learns it after the handshake
		conn, err := tls.Dial("tcp", cfg.Kafka.Listen, conf)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(waitTimeout))
		_, err = conn.Read(make([]byte, 1))
		return err
	}
	if err := refused(clientTLS(t, ca)); err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Errorf("without a certificate: %v", err)
	}
	serial := certs.Serial(conf.Certificates[0].Leaf)
	if _, err := b.session().controller.Submit(t.Context(),
		&metadata.RevokeCertificates{Serials: []string{serial}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the connections with the revoked certificate are closed", func() error {
		for _, c := range b.session().wire.Clients() {
			if c.Certificate == serial {
				return errors.New("one is open")
			}
		}
		return nil
	})
	if err := refused(conf); err == nil || !strings.Contains(err.Error(), "bad certificate") {
		t.Errorf("with a revoked certificate: %v", err)
	}
}

// The start refuses a certificate that lacks an advertised name.
func TestStartWithoutAdvertisedName(t *testing.T) {
	cert, key := certstest.New(t).Node(1, "a.example.com")
	_, err := Start(t.Context(), Options{
		Config: testConfig(t, map[string]string{
			"kafka.security": "ssl", "kafka.advertised": "b.example.com", "tls.cert": cert, "tls.key": key,
		}),
	})
	if err == nil || errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "is not for b.example.com") {
		t.Errorf("start: %v", err)
	}
}
