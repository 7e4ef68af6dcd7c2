// Package encoding contains the packages that read and write text, JSON and binary formats for several
// other packages.
//
// They may import counter, and no other subject. The exception is timetext, which counter itself
// imports.
package encoding
