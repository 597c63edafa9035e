// Package clientconfig reads the settings with which a client connects to a cluster. It accepts the file of a Java
// client and that of librdkafka, so that one file serves chronik and the other tools.
package clientconfig
