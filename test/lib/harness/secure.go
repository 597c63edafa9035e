package harness

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
)

// ClientFile returns the path of the administrator's client file of a cluster with Options.Secure.
func (c *Cluster) ClientFile() string {
	return filepath.Join(c.Dir, "secure", "admin.properties")
}

// CreateUser creates a user with a password, and returns the path of its client file for Java. Each of acls has flags
// of 'chronik acl create'.
func (c *Cluster) CreateUser(name string, acls ...string) string {
	c.TB.Helper()
	path := filepath.Join(c.TB.TempDir(), name+".properties")
	testkit.NoErr(c.TB, os.WriteFile(path, []byte(c.Must("user", "create", name, "--print", "java")), 0o600))
	for _, flags := range acls {
		c.Must(append([]string{"acl", "create", "--user", name}, strings.Fields(flags)...)...)
	}
	return path
}

// TakeOver mirrors all topics of a source that needs no authentication, and promotes them.
func (c *Cluster) TakeOver(source []string) {
	c.TB.Helper()
	c.Must("mirror", "create", "old", "--from", strings.Join(source, ","))
	c.Eventually(3*time.Minute, "the promotion, which needs the end of all sessions in the source", func() error {
		_, err := c.CLI("mirror", "promote", "old", "--all")
		return err
	})
}

// LogIn makes the methods of c use this client file from now on.
func (c *Cluster) LogIn(path string) {
	c.TB.Helper()
	f, err := clientconfig.Read(path)
	if err != nil {
		c.TB.Fatal(err)
	}
	c.admin = f
}

// ask sends a GET request to node id's admin address, with TLS and a login if the cluster has them.
func (c *Cluster) ask(client *http.Client, id int, path string) (*http.Response, error) {
	if c.admin == nil {
		return client.Get("http://" + c.Node(id).Admin + path)
	}
	r, err := http.NewRequest(http.MethodGet, "https://"+c.Node(id).Admin+path, nil)
	if err != nil {
		return nil, err
	}
	if err := c.admin.Authorize(r); err != nil {
		return nil, err
	}
	client.Transport = c.admin.HTTP().Transport
	return client.Do(r)
}
