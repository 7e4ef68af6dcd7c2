// Package system contains the packages that deal with the operating system's files, sockets and
// certificates.
//
// They may import counter and the subjects monitoring and encoding.
package system
