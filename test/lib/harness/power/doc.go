// Package power has real file systems on drives that lose their write cache in a power cut. It needs Linux and root.
//
//	node ──▶ ext4 or XFS ──▶ loop device ──▶ FUSE file ──▶ drive, in the memory of a server process
//
// A drive acknowledges each write at once, and makes it durable at the next flush. A cut drops, keeps or tears each
// write since then. It also takes the page cache, because nothing that the kernel writes afterwards survives.
//
// A sector can be made unreadable. Each read that has it then fails with EIO, until the sector is written.
//
// A file system whose drive does not answer would block each sync(2) on the machine. These rules prevent that:
//
//   - The file systems are mounted in a private namespace (Command), which ends with its last process.
//   - The server never waits for the test while it delays a request, and gets no signals of the terminal.
//   - The server ends with the test. Only it has /dev/fuse open, so the kernel then fails all requests.
//   - The server opens none of its files, and its own namespace is older than the file systems. Otherwise its exit
//     could wait for a write that only it can answer.
package power
