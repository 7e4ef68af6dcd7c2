// Package sharesearch has only a test, which searches for exceptions to the laws for holds and
// contributions in docs/using/holds.md.
//
// The test knows only the API. It tries all short sequences of moves on two counters of one group, over
// HTTP, the Redis port, export and import. It keeps a book of what the caller was told, and compares the
// counters with that book after each move, and again while it ends all shares. The book does not know
// which moves the laws refuse. It only knows what a move that succeeds has promised.
//
// The package is here because only cmd/tally may use the code of exports and imports.
package sharesearch
