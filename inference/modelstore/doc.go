// Package modelstore stores the versions of models in a directory or an object store. Its main type
// is [Store]:
//
//	<name>/<version>/saved_model.pb
//	                 variables/…
//	                 model.yaml         written last; files in it is the digest of all others
//
// Guarantees:
//
//  1. In an object store a version exists once it has a model.yaml, which names the digest of its
//     files. It is loaded only if the downloaded files have that digest. So an incomplete version
//     is never loaded.
//  2. [Store.Publish] adds the next version completely or not at all. Concurrent publishers get
//     different versions.
//  3. The size of local copies is bounded. A damaged copy is fetched again.
//  4. Versions are immutable: an unchanged version keeps its *Contract when it is listed again.
//
// Files in a directory (file:) are used in place. Package objectstore opens all other locations.
package modelstore
