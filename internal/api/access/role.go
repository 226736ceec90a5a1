package access

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Role is a permission that an endpoint requires.
type Role uint8

// The roles. No role implies another.
const (
	// Open endpoints need no token: health.
	Open Role = iota
	// Ingest allows publishing events and changing the product catalogue.
	Ingest
	// Read allows queries of customers, the cluster, models and metrics.
	Read
	// Operate allows changing how the cluster runs.
	Operate
	// Merge allows events that merge two known customers.
	Merge
	// Node allows calls between the nodes of the trust domain. Tokens cannot have it.
	Node
	// Tracker endpoints need the role ingest. SDKs may send the key in the body, so the handler
	// must call [Access.CheckKey].
	Tracker
)

var roleNames = [...]string{Open: "open", Ingest: "ingest", Read: "read", Operate: "operate", Merge: "merge", Node: "node", Tracker: "tracker"}

func (r Role) String() string { return roleNames[r] }

// Roles is the set of roles of a token.
type Roles uint8

// RolesOf returns a set of roles.
func RolesOf(roles ...Role) (out Roles) {
	for _, r := range roles {
		out |= 1 << r
	}
	return out
}

// tokenKey is the context key for the caller's token.
type tokenKey struct{}

// unchecked is the placeholder for a key that a tracker may send in the body. It has no role.
var unchecked = &Token{}

// localPage gives a web page on localhost the rights of a write key, on a node without tokens.
var localPage = &Token{Roles: RolesOf(Ingest), Origins: []string{anyOrigin}}

func tokenOf(ctx context.Context) *Token {
	t, _ := ctx.Value(tokenKey{}).(*Token)
	return t
}

// Allows reports whether the caller of a call has a role. A caller without a token has passed the
// other checks of the node, and has every role.
func Allows(ctx context.Context, r Role) bool {
	t := tokenOf(ctx)
	return t == nil || t.Roles.Has(r)
}

// Checked reports whether the caller was authenticated. It is false until [Access.CheckKey] has
// accepted the key of a tracker.
func Checked(ctx context.Context) bool { return tokenOf(ctx) != unchecked }

// Public reports whether the caller has a write key. Visitors can read such a key in a web page.
func Public(ctx context.Context) bool {
	t := tokenOf(ctx)
	return t != nil && t.public()
}

// Caller returns the name of the caller's token; "" without one.
func Caller(ctx context.Context) string {
	if t := tokenOf(ctx); t != nil {
		return t.Name
	}
	return ""
}

// Has reports whether the set contains a role. Every set contains [Open].
func (s Roles) Has(r Role) bool { return r == Open || s&(1<<r) != 0 }

// names returns the names of the roles in order.
func (s Roles) names() (names []string) {
	for r := Ingest; r <= Merge; r++ {
		if s.Has(r) {
			names = append(names, r.String())
		}
	}
	return names
}

func (s Roles) String() string { return strings.Join(s.names(), ",") }

// ParseRoles parses the names of roles, without repetitions.
func ParseRoles(names []string) (s Roles, err error) {
	for _, name := range names {
		name = strings.TrimSpace(name)
		r := Open
		for known := Ingest; known <= Merge; known++ {
			if known.String() == name {
				r = known
			}
		}
		switch {
		case r == Open:
			return 0, fmt.Errorf("must be ingest, read, operate or merge, not %q", name)
		case s.Has(r):
			return 0, fmt.Errorf("names %s twice", name)
		}
		s |= RolesOf(r)
	}
	if s == 0 {
		return 0, errors.New("must name at least one of ingest, read, operate and merge")
	}
	return s, nil
}
