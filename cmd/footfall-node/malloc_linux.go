package main

// #include <malloc.h>
import "C"

import "footfall/inference"

// tuneMalloc limits the free memory that the C allocator keeps for TensorFlow and Pebble. By
// default it has eight arenas per core, each of which grows to its own peak, and serves blocks of
// up to 32 MiB from them.
func tuneMalloc() {
	C.mallopt(C.M_ARENA_MAX, C.int(max(2, inference.Cores/2)))
	C.mallopt(C.M_MMAP_THRESHOLD, 4<<20)
	C.mallopt(C.M_TRIM_THRESHOLD, 16<<20)
}

// trimMalloc returns the allocator's free pages to the system.
func trimMalloc() { C.malloc_trim(0) }
