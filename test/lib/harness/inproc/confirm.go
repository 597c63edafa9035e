package inproc

// ConfirmMoved is 'chronik cluster confirm moved' at the first running node. It waits until that has its metadata.
func (c *Cluster) ConfirmMoved() {
	c.env.T.Helper()
	id := c.Running()[0]
	c.env.Eventually(waitTimeout, c.Host(id)+" takes the confirmation", func() error {
		return c.Post(id, "/v1/cluster/confirm-moved", nil)
	})
}
