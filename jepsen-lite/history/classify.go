package history

// Transport is how far a request got, as the client saw it.
type Transport int

// The ways in which a request can end.
const (
	Answered  Transport = 1 // a complete reply with a valid body
	NeverSent Transport = 2 // no connection could be made, so nothing was sent
	Broken    Transport = 3 // anything else: timeout, reset, incomplete or malformed body
)

// Classify decides the outcome of a request, as in the table of the package comment. A change is
// "fail" only if it certainly had no effect.
func Classify(kind Kind, transport Transport, reply Reply) Type {
	switch {
	case transport == Answered && reply.Status >= 200 && reply.Status < 300:
		return TypeOK
	case kind.IsRead():
		return TypeFail // a read changes nothing
	case transport == NeverSent:
		return TypeFail
	case transport == Answered && reply.Definite:
		return TypeFail
	}
	return TypeInfo
}
