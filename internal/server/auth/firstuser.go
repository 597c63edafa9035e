package auth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/jobs"
	"chronik/internal/base/textfile"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/sasl"
)

// firstUserRetry is the pause after a failed attempt to create the first superuser.
const firstUserRetry = 5 * time.Second

// maxFirstUser bounds the file of auth.first_user.
const maxFirstUser = 64 << 10

// awaitFirstUser creates the superuser of auth.first_user. While there is a superuser, the setting has no effect:
// after a restore, the first password of long ago must not work again (A24).
func (c *Clients) awaitFirstUser(ctx context.Context) {
	tried := sync.OnceFunc(func() { close(c.firstUserTried) })
	defer tried()
	path := c.opt.Config.Auth.FirstUser
	if path == "" {
		return
	}
	c.opt.Jobs.Run(ctx, jobs.Job{
		Name: "create-first-user", Retry: firstUserRetry, Needs: jobs.Majority, Severity: jobs.Severe,
		Failure: "the first superuser is not created yet",
		Advice:  "correct the file in auth.first_user; the node reads it again",
		Do: func(ctx context.Context) error {
			defer tried()
			switch name, err := c.CreateFirstUser(ctx, path); {
			case errors.Is(err, metadata.ErrSuperuserExists):
				c.opt.Log.Info("auth.first_user has no effect, because there is a superuser")
				c.awaitSuperuser(ctx)
			case err != nil:
				return fmt.Errorf("auth.first_user: %w", err)
			default:
				c.opt.Log.Info("created the first superuser", "user", name)
			}
			return jobs.ErrDone
		},
	})
}

// isStarting reports whether the node may lack users that the cluster has. Run begins when the metadata is current.
func (c *Clients) isStarting() bool {
	select {
	case <-c.firstUserTried:
		return false
	default:
		return true
	}
}

// awaitSuperuser waits a while until this node knows the superuser that another node has just created.
func (c *Clients) awaitSuperuser(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstUserRetry)
	defer cancel()
	for changed := c.opt.Metadata.Changed(); !c.hasSuperuser(); changed = c.opt.Metadata.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (c *Clients) hasSuperuser() bool { return c.opt.Metadata.Image().Security().Superusers() > 0 }

// CreateFirstUser creates the superuser that a file names, if there is none.
func (c *Clients) CreateFirstUser(ctx context.Context, path string) (name string, err error) {
	if c.hasSuperuser() {
		return "", metadata.ErrSuperuserExists
	}
	name, password, err := readFirstUser(path)
	if err != nil {
		return "", err
	}
	set := map[string]metadata.Verifier{}
	for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512} {
		v, err := sasl.NewVerifier(mechanism, password, sasl.TypedIterations)
		if err != nil {
			return "", err
		}
		set[mechanism] = metadata.Verifier(v)
	}
	// Several nodes may do this at the same time. The command creates one superuser only.
	res, err := c.opt.Submit(ctx, &metadata.AlterUsers{
		First: true, Secret: metadata.NewSecret(), At: c.opt.Wall().UnixMilli(),
		Users: []metadata.UserChange{{Name: name, Superuser: new(true), Set: set}},
	})
	if err != nil {
		return "", err
	}
	if r, ok := res.(*metadata.AlterUsersResult); ok && r.Errs[0] != nil {
		return "", r.Errs[0]
	}
	return name, nil
}

// CheckFirstUser returns the reason why the file of auth.first_user cannot be used. The path may be empty.
func CheckFirstUser(path string) (err error) {
	if path != "" {
		_, _, err = readFirstUser(path)
	}
	return err
}

// readFirstUser reads a file with name:password. Its errors do not contain the password.
func readFirstUser(path string) (name, password string, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = f.Close() }()
	b, err := io.ReadAll(io.LimitReader(textfile.NewReader(f, textfile.Auto), maxFirstUser))
	if err != nil {
		return "", "", fmt.Errorf("%s: %w", path, err)
	}
	return parseFirstUser(path, string(b))
}

// parseFirstUser splits the text of the file. A password may contain colons and blanks, but no line end.
func parseFirstUser(path, text string) (name, password string, err error) {
	line := strings.Trim(text, "\r\n")
	name, password, ok := strings.Cut(line, ":")
	name = strings.TrimSpace(name)
	if !ok || name == "" || password == "" || strings.ContainsAny(line, "\r\n") {
		return "", "", fmt.Errorf("%s: want one line with name:password", path)
	}
	return name, password, nil
}
