//go:build long

package main

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// franzMechanism returns nil if the client does not log in.
func franzMechanism(l login) sasl.Mechanism {
	auth := scram.Auth{User: l.user, Pass: l.password}
	switch l.mechanism {
	case "PLAIN":
		return plain.Auth{User: l.user, Pass: l.password}.AsMechanism()
	case "SCRAM-SHA-256":
		return auth.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return auth.AsSha512Mechanism()
	}
	return nil
}

func sendFranz(l login, topic string) error {
	opts := []kgo.Opt{kgo.SeedBrokers(l.address), kgo.DefaultProduceTopic(topic)}
	if m := franzMechanism(l); m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	if l.tls != nil {
		opts = append(opts, kgo.DialTLSConfig(l.tls))
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := limited()
	defer cancel()
	if err := c.Ping(ctx); err != nil { // a producer tries a failed login again until its time is over
		return err
	}
	return c.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr()
}
