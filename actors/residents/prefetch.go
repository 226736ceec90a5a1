//go:build amd64 || arm64

package residents

// prefetchLines asks for the cache lines of b and does not wait for them, as reading them would. Go has no function for that.
//
//go:noescape
func prefetchLines(b []byte)
