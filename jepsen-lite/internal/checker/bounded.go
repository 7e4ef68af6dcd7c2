package checker

import (
	"math/big"

	"tally/jepsen-lite/history"
)

// roomFor returns how much of an operand fits within the bounds of a change, and whether a bound
// cuts it off. Only the bound in the direction of the change matters. A counter that is already
// beyond this bound has no room. The change does not move it back.
func roomFor(p *history.Part, old, operand int64) (fits int64, crossed bool) {
	step, room := big.NewInt(operand), new(big.Int)
	if p.Kind == history.Decrease {
		step.Neg(step)
	}
	switch {
	case step.Sign() > 0 && p.Max != nil:
		room.Sub(big.NewInt(*p.Max), big.NewInt(old))
	case step.Sign() < 0 && p.Min != nil:
		room.Sub(big.NewInt(*p.Min), big.NewInt(old))
	default:
		return operand, false
	}
	if room.Sign() != step.Sign() {
		room.SetInt64(0)
	}
	if step.CmpAbs(room) <= 0 {
		return operand, false
	}
	if p.Kind == history.Decrease {
		room.Neg(room)
	}
	return room.Int64(), true
}
