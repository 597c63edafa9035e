package sasl

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"chronik/internal/security/acl"
)

// Users finds the verifiers of users.
type Users interface {
	// Verifier returns the verifier of a user for a SCRAM mechanism.
	Verifier(mechanism, user string) (v Verifier, ok bool)
	// Old returns the verifiers of the user's old passwords that are still valid. All have the salt of the present one.
	Old(mechanism, user string) []Verifier
	// Exists reports whether there is such a user. It may have no verifier.
	Exists(user string) bool
	// Secret is random and the same on all nodes. The salts of unknown names are computed from it.
	Secret() []byte
	// Shapes returns the shape of each user's verifier for a mechanism, in order (CompareShapes).
	Shapes(mechanism string) []Shape
}

// Exchange is one login. It is for one goroutine.
type Exchange interface {
	// Next checks the client's next token and returns the answer. After done or an error, the exchange is over. The
	// text of the error is for the log: it can reveal whether a user exists.
	Next(ctx context.Context, token []byte) (answer []byte, done bool, err error)
	// User is the name that the client has given, empty before. It is only a claim until Next returns done.
	User() string
	// Groups are those of the user. Only a token has any.
	Groups() acl.Groups
	// Until is when the login ends. The zero value means that it does not.
	Until() time.Time
}

// unknown returns a verifier for a name that does not exist. It is the same on each node, and no password matches it. A
// client cannot distinguish it from that of a user, because it has the shape of one.
func unknown(u Users, mechanism, name string) Verifier {
	h := hashes[mechanism]
	seed := mac(sha256.New, u.Secret(), mechanism+"\x00"+name)
	shape := Shape{SaltBytes: acl.OwnSaltBytes, Iterations: GeneratedIterations}
	if all := u.Shapes(mechanism); len(all) > 0 {
		// The place is a part of the whole list. So it has the same shape after most changes of other users.
		part := binary.BigEndian.Uint32(mac(sha256.New, seed, "shape"))
		shape = all[uint64(part)*uint64(len(all))>>32]
	}
	return Verifier{
		Salt:       shape.salt(seed),
		StoredKey:  mac(h, seed, "stored"),
		ServerKey:  mac(h, seed, "server"),
		Iterations: shape.Iterations,
	}
}

// whyNoVerifier returns the error of a login for which Users has no verifier.
func whyNoVerifier(u Users, user string) error {
	if !u.Exists(user) {
		return errUnknownUser
	}
	for _, mechanism := range []string{ScramSHA256, ScramSHA512} {
		if _, ok := u.Verifier(mechanism, user); ok {
			return fmt.Errorf("%w for this mechanism, only for %s", errNoPassword, mechanism)
		}
	}
	return errNoPassword
}

// ForClient returns the text of an Exchange's error for the client. It does not reveal whether the user exists.
func ForClient(err error, mechanism string) string {
	if errors.Is(err, errWrongPassword) || errors.Is(err, errUnknownUser) || errors.Is(err, errNoPassword) {
		return "authentication failed: the user name or the password is wrong (" + mechanism + ")"
	}
	return "authentication failed: " + err.Error() + " (" + mechanism + ")"
}
