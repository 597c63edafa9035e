//go:build long

// Command security_go sends one record for each case on standard input. Its argument is the client, franz-go or sarama.
// See security.py.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

// login is how a case connects.
type login struct {
	address, mechanism, user, password string
	tls                                *tls.Config
}

func main() {
	send := map[string]func(l login, topic string) error{
		"franz-go": sendFranz,
		"sarama":   sendSarama,
	}[os.Args[len(os.Args)-1]]
	if send == nil {
		log.Fatal("usage: security_go franz-go|sarama")
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		answer := "ok"
		if err := try(strings.Fields(in.Text()), send); err != nil {
			answer = strings.ReplaceAll(err.Error(), "\n", " ")
		}
		fmt.Println(answer)
	}
}

func try(c []string, send func(l login, topic string) error) error {
	if len(c) != 7 {
		return errors.New("want: address protocol mechanism user password CA topic")
	}
	l := login{address: c[0]}
	if strings.HasPrefix(c[1], "SASL") {
		l.mechanism, l.user, l.password = c[2], c[3], c[4]
	}
	if strings.HasSuffix(c[1], "SSL") {
		pem, err := os.ReadFile(c[5])
		if err != nil {
			return err
		}
		l.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		l.tls.RootCAs.AppendCertsFromPEM(pem)
	}
	return send(l, c[6])
}

func limited() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 10*time.Second)
}
