package main

// #cgo LDFLAGS: -ldl
// void footfall_restore_stderr(void);
import "C"

// TensorFlow prints messages while its library loads and with every model. They would clutter
// --help and the log of the node: see quiet_start_linux.c.
func init() { C.footfall_restore_stderr() }
