// Package stores opens a bucket.Bucket by its URL: a directory, an S3 bucket, or a container of Azure Blob Storage.
//
//	file:///dir                                     a directory; only Create makes it
//	s3://bucket/prefix?endpoint=http://h:p&region=r an S3 bucket; without endpoint, Amazon's
//	azure://account/container/prefix?endpoint=URL   a container; without endpoint, in Azure's public cloud
//
// With &style=host, S3 requests have the bucket in front of the endpoint's name, and with &style=path in their path.
//
// # Durable and atomic
//
// Directory: an object is written to root/.tmp, synced, then renamed (Put) or
// hard-linked (PutIfAbsent: a link never replaces) to its name, and its directory is synced. A crash before
// that leaves a file in .tmp, which is removed after a day. S3 and Azure: one PUT, with If-None-Match: * for
// PutIfAbsent.
//
// # Copies
//
// A server copies an object itself. A directory makes a hard link. If these fail, Copy reads and writes the bytes.
//
// # Every call ends
//
// A call ends when ctx ends, or with ErrStalled after Options.Stall without a single byte. The duration of a
// call has no other limit. Its connection is closed then. A system call cannot be interrupted. If a
// directory hangs, the call returns and leaves a goroutine that waits for it. There are at most maxLeft such
// goroutines. After that, calls fail without a try.
//
// # Failures
//
// A refused call is not repeated. After a temporary error, a call is repeated for 20 s (retry.go): after overload, an
// error of the server or of the identity service, and a broken connection. A server that has not answered yet, or has
// stayed away for that long, gets only three tries. A caller that can wait for longer asks IsTemporary.
// An object in an archive class is listed, but cannot be read: see Object.Archived.
// Explain puts an error into short words for operators.
//
// # Memory
//
// Callers provide the buffers. A call of a directory needs a second buffer of 256 KiB.
//
// # Why an interface of our own
//
// The library thanos-io/objstore cannot write an object only if it is absent, and syncs no directory. For S3
// it uses minio-go, as this package does. No other package may import minio-go. S3 servers without
// If-None-Match on PUT and directories without hard links are not supported.
//
// # Microsoft's SDK
//
// Tokens come from azidentity, because no emulator could check requests of our own. The environment chooses one of its
// credentials. Its default chain is not used: it probes the metadata address, and runs other programs.
//
// azblob builds and signs the requests for blobs. Its retries are off, and it sends only through this package's
// transport, which follows no redirect. Azurite, Microsoft's emulator, checks the result: 'make compat WHAT=azure'.
//
// # Credentials
//
// credentials.go finds them for S3, and azurelogin.go for Azure. No request goes to a cloud's metadata address unless
// the environment names that address, or the path of an ECS task there, or tells azidentity to detect its region.
// No error contains a secret.
//
// renewal.go serves both: it renews credentials in the background, uses the old ones until they expire, and tells the
// temporary errors of an identity service from refusals. An identity that the environment names and that cannot be used
// is an error. Requests then neither take the next source nor go without credentials.
//
// # Non-goals
//
// Callers decide about names, permissions and the meaning of objects. There is no cache.
package stores
