package hint

// OnHost is the end of an advice to run a command on a path of a container. The image has no shell, and the host knows
// the path by another name.
func OnHost(command, path string) string {
	return "on the host, as root: " + command + " SOURCE, where SOURCE is the host's path of " + path +
		" ('docker inspect' shows the mounts)"
}
