//go:build amd64 || arm64

package residents

// prefetchLines requests the cache lines of b without waiting for them. Go has no intrinsic for
// that.
//
//go:noescape
func prefetchLines(b []byte)
