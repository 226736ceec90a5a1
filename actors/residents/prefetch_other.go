//go:build !amd64 && !arm64

package residents

func prefetchLines([]byte) {}
