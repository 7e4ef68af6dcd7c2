// Package fair keeps one caller from taking the resources that other callers of a node need.
package fair
