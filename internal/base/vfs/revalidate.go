package vfs

import "os"

// Revalidator is an FS whose directories other machines may change.
type Revalidator interface {
	// Revalidate fetches the attributes of a directory from its server. An NFS client drops its cached lookups and
	// listing only when it sees a new mtime there, which otherwise takes up to acdirmax. See nfs(5).
	Revalidate(dir string) error
}

// reopen is Revalidate by close-to-open consistency: a client checks the attributes of all that it opens.
func reopen(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return d.Close()
}
