package identity

import "fmt"

// CheckStored returns an error unless a start would find the identity of the open directory there. It writes nothing.
func (s *DataDir) CheckStored() error {
	s.changing.Lock()
	defer s.changing.Unlock()

	c, err := readStoreID(s.fs, s.dir)
	if err != nil {
		return fmt.Errorf("the data directory has lost its identity: %w", err)
	}
	if c.DirectoryID != s.ID() {
		return fmt.Errorf("%s in %s is that of another data directory", fileName, s.dir)
	}
	return nil
}
