// Package drivers registers the clients for Amazon S3 (s3:), Google Cloud Storage (gs:) and Azure
// Blob Storage (azblob:) with package objectstore.
//
// The cloud SDKs are large, so only main packages import this one, and most test binaries do not
// link them. A test of package objectstore fails if a command lacks the import.
package drivers

import (
	// Each package registers its scheme.
	_ "gocloud.dev/blob/azureblob"
	_ "gocloud.dev/blob/gcsblob"
	_ "gocloud.dev/blob/s3blob"
)
