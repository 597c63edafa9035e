package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/objstore/backup"
	"chronik/internal/security/sasl"
	"chronik/internal/server/auth"
	"chronik/internal/server/health"
)

// keysWait bounds the read of an issuer's keys.
const keysWait = 5 * time.Second

// rehearse takes the steps of a start. It sends requests to identity providers only with askProviders.
func (r *Rehearser) rehearse(ctx context.Context, askProviders bool) (found []health.Obstacle) {
	add := func(err error, ofData bool) {
		if err != nil {
			found = append(found, health.Obstacle{Text: strings.ReplaceAll(err.Error(), "\n", "; "), OfData: ofData})
		}
	}

	next, err := r.opt.Reload()
	if err == nil && next.Node.ID != r.opt.Node {
		err = fmt.Errorf("node.id is now %d", next.Node.ID)
	}
	if err != nil {
		add(err, false)
		return found
	}

	add(r.opt.CheckData(next), true)
	add(r.tryPorts(next), false)
	_, err = backup.OpenBucket(next.ObjectStore.URL, nil)
	add(err, false)
	add(r.tryKeys(ctx, next.OAuth, askProviders), false)

	certificates, err := auth.OpenUsableCertificates(next, r.opt.Wall)
	if err == nil {
		err = r.tryLinks(ctx, next, certificates.ForNodes(r.opt.Metadata))
	}
	add(err, false)
	return found
}

// tryPorts listens on each address for a moment.
func (r *Rehearser) tryPorts(next *config.Config) error {
	held := r.opt.Config.ListenAddresses()
	for _, a := range next.ListenAddresses() {
		host, port, _ := net.SplitHostPort(a.Addr) // valid after Load
		isHeld := slices.ContainsFunc(held, func(h config.ListenAddress) bool {
			return strings.HasSuffix(h.Addr, ":"+port)
		})

		l, err := r.opt.Listen(a.Addr)
		if err != nil && isHeld {
			if errors.Is(err, syscall.EADDRINUSE) {
				continue // by this process
			}
			l, err = r.opt.Listen(net.JoinHostPort(host, "0")) // Windows has another code for that
		}
		if err != nil {
			return fmt.Errorf("cannot listen on %s (%s): %w", a.Addr, a.Setting, err)
		}
		_ = l.Close() // no connection was accepted
	}
	return nil
}

// tryKeys reads the keys of the issuers of tokens, which a node has only in memory.
func (r *Rehearser) tryKeys(ctx context.Context, next config.OAuth, askProviders bool) error {
	if !r.opt.HasKeys() {
		return nil // it has none to lose
	}

	ctx, cancel := context.WithTimeout(ctx, keysWait)
	defer cancel()
	for _, issuer := range sasl.NewTokens(next).Issuers {
		if issuer.Keys.IsRemote() && !askProviders {
			continue
		}
		if err := issuer.Keys.Read(ctx); err != nil {
			return fmt.Errorf("the keys of an OAuth issuer cannot be read: %w", err)
		}
	}
	return nil
}
