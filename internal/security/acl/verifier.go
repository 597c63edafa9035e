package acl

import (
	"errors"
	"fmt"
	"time"
)

// Limits of a user's SCRAM verifier. The metadata's Apply checks them, so all nodes must have the same ones.
const (
	// MinIterations and MaxIterations are Kafka's limits.
	MinIterations = 4096
	MaxIterations = 16384
	maxSaltBytes  = 1024
)

// OwnSaltBytes is the length of the salts that Chronik's commands, console and first user have. It never changes,
// because it tells their verifiers from those of Kafka's tools (rule A42). The clients for Java, librdkafka and franz-go
// choose longer salts.
const OwnSaltBytes = 16

// MaxKeepOld is the longest time for which a rotation keeps the old password valid.
const MaxKeepOld = 90 * 24 * time.Hour

// keyBytes has the length of the keys of a verifier by mechanism.
var keyBytes = map[string]int{"SCRAM-SHA-256": 32, "SCRAM-SHA-512": 64}

// ErrUnknownMechanism means that a verifier is not for one of the SCRAM mechanisms.
var ErrUnknownMechanism = errors.New("there is no mechanism")

// CheckVerifier returns an error unless a user can have a SCRAM verifier with these parts (RFC 5802).
func CheckVerifier(mechanism string, iterations int, salt, storedKey, serverKey []byte) error {
	length := keyBytes[mechanism]
	switch {
	case length == 0:
		return fmt.Errorf("%w %q; SCRAM-SHA-256 and SCRAM-SHA-512 are possible", ErrUnknownMechanism, mechanism)
	case iterations < MinIterations || iterations > MaxIterations:
		return fmt.Errorf("%d iterations; %d to %d are possible", iterations, MinIterations, MaxIterations)
	case len(salt) == 0 || len(salt) > maxSaltBytes:
		return fmt.Errorf("the salt has %d bytes; 1 to %d are possible", len(salt), maxSaltBytes)
	case len(storedKey) != length || len(serverKey) != length:
		return fmt.Errorf("the keys have %d and %d bytes; %s needs %d", len(storedKey), len(serverKey), mechanism,
			length)
	}
	return nil
}
