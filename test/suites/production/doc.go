// Package production follows the guides for operators on one secure cluster of real processes: production.md,
// security.md, maintenance.md and upgrades.md in docs/operate.
//
// It runs their blocks as they are printed, and compares the output with their samples. Only these things differ from
// real hosts:
//
//   - A host is a directory and a loopback address. So absolute paths begin at the host's directory, and its address
//     replaces its name and 0.0.0.0.
//   - The scripts in testdata stand in for ssh, scp, sudo, dpkg and systemctl. If the test runs as root, the operator's
//     login, root and the node are three users, so that wrong permissions fail.
//   - The bucket is in the test's process.
package production
