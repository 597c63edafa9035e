package broker

import (
	"chronik/internal/security/audit"
)

// addAuditLog makes the audit log. It closes last, because it writes the counts of the lines that it has summed up.
func addAuditLog(n *node) *audit.Log {
	log := audit.New(n.log)
	n.admin.Audit = log
	n.OnClose(func() error {
		log.Close()
		return nil
	})
	return log
}
