package sasl

import (
	"bytes"
	"encoding/base64"
	"testing"
)

// TestKnownVerifier uses the example of RFC 7677.
func TestKnownVerifier(t *testing.T) {
	salt, err := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	if err != nil {
		t.Fatal(err)
	}
	salted, err := SaltPasswordWith(ScramSHA256, "pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	v, err := FromSalted(ScramSHA256, salted, salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	const nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	const auth = "n=user,r=rOprNGfwEbeRWgbNEkqO,r=" + nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=" + nonce
	if got := base64.StdEncoding.EncodeToString(mac(hashes[ScramSHA256], v.ServerKey,
		auth)); got != "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" {
		t.Errorf("signature %s", got)
	}
}

func TestVerifierMatchesOnePassword(t *testing.T) {
	for _, mechanism := range []string{ScramSHA256, ScramSHA512} {
		v, err := NewVerifier(mechanism, "Pässword", GeneratedIterations)
		if err != nil {
			t.Fatal(err)
		}
		matches := func(password string) bool { return bytes.Equal(v.storedKeyOf(mechanism, password), v.StoredKey) }
		if !matches("Pässword") || matches("Password") || matches("") {
			t.Errorf("%s: wrong result", mechanism)
		}
	}
	if _, err := NewVerifier(Plain, "x", GeneratedIterations); err == nil {
		t.Error("PLAIN has no verifiers")
	}
	if _, err := NewVerifier(ScramSHA256, "", GeneratedIterations); err == nil {
		t.Error("an empty password was accepted")
	}
}
