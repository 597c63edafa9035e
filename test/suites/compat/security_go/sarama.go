//go:build long

package main

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/sasl"
)

func sendSarama(l login, topic string) error {
	conf := sarama.NewConfig()
	conf.Producer.Return.Successes = true
	conf.Metadata.Retry.Max, conf.Net.DialTimeout = 1, 10*time.Second
	if l.tls != nil {
		conf.Net.TLS.Enable, conf.Net.TLS.Config = true, l.tls
	}
	if l.mechanism != "" {
		conf.Net.SASL.Enable = true
		conf.Net.SASL.Mechanism = sarama.SASLMechanism(l.mechanism)
		conf.Net.SASL.User, conf.Net.SASL.Password = l.user, l.password
		conf.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{login: l} }
	}
	p, err := sarama.NewSyncProducer([]string{l.address}, conf)
	if err != nil {
		return err
	}
	_, _, err = p.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("x")})
	return errors.Join(err, p.Close())
}

// scramClient gives sarama, which has no SCRAM of its own, that of franz-go.
type scramClient struct {
	login   login
	session sasl.Session
	first   []byte
	done    bool
}

func (s *scramClient) Begin(_, _, _ string) (err error) {
	s.session, s.first, err = franzMechanism(s.login).Authenticate(context.Background(), s.login.address)
	return err
}

func (s *scramClient) Step(challenge string) (string, error) {
	if first := s.first; first != nil {
		s.first = nil
		return string(first), nil
	}
	done, answer, err := s.session.Challenge([]byte(challenge))
	s.done = done
	return string(answer), err
}

func (s *scramClient) Done() bool { return s.done }
