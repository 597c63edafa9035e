package harness

import (
	"net/http"
	"path/filepath"

	"chronik/internal/security/clientconfig"
)

// ClientFile returns the path of the administrator's client file of a cluster with Options.Secure.
func (c *Cluster) ClientFile() string {
	return filepath.Join(c.Dir, "secure", "admin.properties")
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
