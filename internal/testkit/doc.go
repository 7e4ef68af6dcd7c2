// Package testkit contains test doubles, helpers, and the tests that concern the whole repository or
// its releases.
//
// They may import every package of the product, and the product must not import them.
package testkit
