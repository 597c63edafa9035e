//go:build linux

package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// builds are the peers that are Chronik: first the one of the tree, then those that flags ask for.
type builds []*chronikPeer

var peerName = regexp.MustCompile("^[a-z][a-z0-9-]*$")

// add reads NAME=PROGRAM, or only NAME for the program of the tree.
func (all *builds) add(text string) error {
	name, program, _ := strings.Cut(text, "=")
	if !peerName.MatchString(name) {
		return errors.New("a name has small letters, digits and hyphens, and begins with a letter")
	}
	if all.named(name) != nil || slices.Contains(others, name) {
		return fmt.Errorf("there is already a peer %q", name)
	}
	*all = append(*all, &chronikPeer{label: name, program: program})
	return nil
}

// set reads NAME:KEY=VALUE, a setting for each node of one build.
func (all *builds) set(text string) error {
	name, setting, _ := strings.Cut(text, ":")
	if !strings.Contains(setting, "=") {
		return errors.New("the form is NAME:KEY=VALUE")
	}
	p := all.named(name)
	if p == nil {
		return fmt.Errorf("no -build before it has the name %q", name)
	}
	p.settings = append(p.settings, setting)
	return nil
}

func (all *builds) named(name string) *chronikPeer {
	for _, p := range *all {
		if p.name() == name {
			return p
		}
	}
	return nil
}

// order returns the names of a round: the chosen ones, then the further builds that are not among them.
func (all *builds) order(chosen string) []string {
	names := strings.Split(chosen, ",")
	for _, p := range *all {
		if p.label != "" && !slices.Contains(names, p.label) {
			names = append(names, p.label)
		}
	}
	return names
}

func isChronik(p peer) bool {
	_, ok := p.(*chronikPeer)
	return ok
}

// copyProgram makes a copy that no build replaces during the rounds. It returns the beginning of its SHA-256.
func copyProgram(from, to string) (string, error) {
	program, err := os.ReadFile(from)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(program)
	return fmt.Sprintf("%x", sum[:6]), os.WriteFile(to, program, 0o755)
}
