package quota

// listUsers describes the groups that share one list of keys. A tenant pays for a list only if no other
// tenant uses it, because an application that gives all its tenants the same keys stores them once.
//
// There can be a list for every group, so it does not name the groups' accounts. It only adds up their
// numbers, and the squares of those.
type listUsers struct{ groups, sum, squares uint64 }

// outside is the number of the account for all groups that no rule matches. They share lists of keys
// like any tenant, but its prefix is empty, so Add charges nobody for its lists.
const outside = 0

// oneUser returns the change for a group of an account that appears (sign 1) or disappears (sign -1).
func oneUser(account uint32, sign int) listUsers {
	change, number := uint64(sign), uint64(account)
	return listUsers{change, change * number, change * number * number}
}

func (u listUsers) plus(other listUsers) listUsers {
	return listUsers{u.groups + other.groups, u.sum + other.sum, u.squares + other.squares}
}

// owner returns the number of the account that has all the groups, if there is one. The numbers are all
// equal exactly if their variance is zero.
func (u listUsers) owner() (number uint64, found bool) {
	if u.groups == 0 {
		return 0, false
	}
	mean := u.sum / u.groups
	return mean, u.sum == u.groups*mean && u.squares == u.groups*mean*mean
}

// AddGroup is like Add for a group that appears (sign 1) or disappears (sign -1).
func (t *Totals) AddGroup(g Group, sign int) {
	var b prefixBuffer
	var buffer [len(b)]*account
	accounts := buffer[:0]
	tenant := t.byNumber[outside] // or the account of the longest prefix
	for _, prefix := range t.rules.prefixes(b[:0], g.ID) {
		a := t.account(prefix)
		accounts = append(accounts, a)
		if len(prefix) > len(tenant.prefix) {
			tenant = a
		}
	}
	t.useKeyList(tenant, sign, g.Keys, g.KeyBytes) // first, because the account ends with its last group
	for _, a := range accounts {
		t.add(a, int64(sign)*g.Bytes)
	}
}

func (t *Totals) useKeyList(tenant *account, sign int, keys string, keyBytes int64) {
	users := t.keyLists[keys]
	before, wasOwned := users.owner()
	users = users.plus(oneUser(tenant.number, sign))
	if users.groups == 0 {
		delete(t.keyLists, keys)
	} else {
		t.keyLists[keys] = users
	}
	switch after, isOwned := users.owner(); {
	case isOwned && !wasOwned:
		t.Add(t.byNumber[after].prefix, keyBytes)
	case wasOwned && !isOwned:
		t.Add(t.byNumber[before].prefix, -keyBytes)
	}
}
