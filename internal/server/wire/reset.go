package wire

import "time"

// Reset ends the connection with a TCP reset. All clients then try again or try another node. After an orderly end in
// place of the first response, franz-go suspects wrong settings and gives up.
func (c *Conn) Reset() {
	if tcp, ok := tcpOf(c.nc); ok {
		_ = tcp.SetLinger(0) // errors here mean that it is closed
		if c.writing.Load() != 0 {
			_ = tcp.CloseWrite() // the socket stays open while it sends a file from a disk that hangs
		}
	}
	_ = c.nc.Close() // before TLS announces an orderly end
	c.Close()
}

// ResetOlder resets the connections from the network that have at least this age. It does not wait for them.
func (s *Server) ResetOlder(age time.Duration) {
	for _, c := range s.open() {
		if !c.client.Load().Local && time.Since(c.accepted) >= age {
			go c.Reset()
		}
	}
}
