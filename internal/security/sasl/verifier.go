package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"

	"chronik/internal/security/acl"
)

// Mechanisms, by their registered names.
const (
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	Plain       = "PLAIN"
	OAuthBearer = "OAUTHBEARER"
)

// Iterations of new verifiers. Kafka accepts the numbers from GeneratedIterations to TypedIterations. More iterations
// make each guess of a password slower.
const (
	GeneratedIterations = 4096  // for random passwords, which cannot be guessed
	TypedIterations     = 16384 // for passwords that people choose
)

// Verifier checks a password without containing it (RFC 5802).
type Verifier struct {
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int
}

// hashes are the hash functions of the SCRAM mechanisms.
var hashes = map[string]func() hash.Hash{ScramSHA256: sha256.New, ScramSHA512: sha512.New}

// NewVerifier returns a verifier of a password for one of the SCRAM mechanisms, with a new salt.
func NewVerifier(mechanism, password string, iterations int) (Verifier, error) {
	salted, salt, err := SaltPassword(mechanism, password, iterations)
	if err != nil {
		return Verifier{}, err
	}
	return FromSalted(mechanism, salted, salt, iterations)
}

// SaltPassword returns a password as AlterUserScramCredentials sends it, and the new salt. With the salted password a
// client can log in, so it is as secret as the password.
func SaltPassword(mechanism, password string, iterations int) (salted, salt []byte, err error) {
	if password == "" {
		return nil, nil, errors.New("the password is empty")
	}
	salt = make([]byte, acl.OwnSaltBytes)
	_, _ = rand.Read(salt) // never fails
	salted, err = SaltPasswordWith(mechanism, password, salt, iterations)
	return salted, salt, err
}

// FromSalted returns the verifier for a password that a client has salted already.
func FromSalted(mechanism string, salted, salt []byte, iterations int) (Verifier, error) {
	h, ok := hashes[mechanism]
	if !ok {
		return Verifier{}, fmt.Errorf("%q has no verifiers, only %s and %s have", mechanism, ScramSHA256, ScramSHA512)
	}
	return Verifier{
		Salt:       salt,
		StoredKey:  digest(h, mac(h, salted, "Client Key")),
		ServerKey:  mac(h, salted, "Server Key"),
		Iterations: iterations,
	}, nil
}

// Chronik extends AlterUserScramCredentials for imports and rotations. These bits are added to the number of a
// mechanism. Kafka and older nodes know no such number, so they refuse the change.
const (
	// KeysBit: the field of the salted password has the stored key and then the server key.
	KeysBit = 0x40
	// NewUserBit: the change is refused if the user exists.
	NewUserBit = 0x20
	// KeepOldBit: the salted password follows a uint64 with the milliseconds for which the old password stays valid.
	KeepOldBit = 0x10
)

// SaltPasswordWith is SaltPassword with a given salt.
func SaltPasswordWith(mechanism, password string, salt []byte, iterations int) ([]byte, error) {
	h, ok := hashes[mechanism]
	if !ok {
		return nil, fmt.Errorf("%q has no verifiers, only %s and %s have", mechanism, ScramSHA256, ScramSHA512)
	}
	if iterations < 1 {
		return nil, fmt.Errorf("%d iterations, at least 1 is needed", iterations)
	}
	return pbkdf2.Key(h, password, salt, iterations, h().Size())
}

// storedKeyOf returns the stored key of a password with the salt of v, or nil. It takes as long as the iterations of v.
func (v Verifier) storedKeyOf(mechanism, password string) []byte {
	salted, err := SaltPasswordWith(mechanism, password, v.Salt, v.Iterations)
	if err != nil {
		return nil
	}
	again, _ := FromSalted(mechanism, salted, v.Salt, v.Iterations) // the mechanism is known
	return again.StoredKey
}

func mac(h func() hash.Hash, key []byte, text string) []byte {
	m := hmac.New(h, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

func digest(h func() hash.Hash, b []byte) []byte {
	d := h()
	d.Write(b)
	return d.Sum(nil)
}
