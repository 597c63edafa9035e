package sasl

import (
	"bytes"
	"cmp"
	"crypto/hkdf"
	"crypto/sha256"

	"chronik/internal/security/acl"
)

// Shape is the part of a verifier that a client sees and that is not random. It depends on the tool that set the
// password: the salts of chronik have 16 bytes, those of kafka-configs some 25 characters.
type Shape struct {
	SaltBytes  int
	Characters bool // the salt consists of digits and small letters
	Iterations int
}

const characters = "0123456789abcdefghijklmnopqrstuvwxyz"

// Shape returns the shape of v.
func (v Verifier) Shape() Shape {
	return Shape{SaltBytes: len(v.Salt), Characters: len(bytes.Trim(v.Salt, characters)) == 0, Iterations: v.Iterations}
}

// CompareShapes gives shapes an order.
func CompareShapes(a, b Shape) int {
	if a.Characters != b.Characters {
		if a.Characters {
			return 1
		}
		return -1
	}
	return cmp.Or(cmp.Compare(a.Iterations, b.Iterations), cmp.Compare(a.SaltBytes, b.SaltBytes))
}

// salt returns the salt of this shape that belongs to the seed.
func (s Shape) salt(seed []byte) []byte {
	salt, err := hkdf.Expand(sha256.New, seed, "salt", s.SaltBytes)
	if err != nil { // only for lengths that no user can have
		return seed[:acl.OwnSaltBytes]
	}
	if s.Characters {
		for i, b := range salt {
			salt[i] = characters[int(b)%len(characters)]
		}
	}
	return salt
}
