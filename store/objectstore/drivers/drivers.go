// Package drivers registers the clients for Amazon S3 (s3:), Google Cloud Storage (gs:) and Azure
// Blob Storage (azblob:) with package objectstore.
//
// The cloud SDKs are large, so only main packages import this one, and most test binaries do not
// link them. A test of package objectstore fails if a command lacks the import.
package drivers

import (
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
	"gocloud.dev/blob"
	// Each package registers its scheme.
	_ "gocloud.dev/blob/azureblob"
	_ "gocloud.dev/blob/gcsblob"
	_ "gocloud.dev/blob/s3blob"

	"footfall/store/objectstore"
)

func init() { objectstore.Configure = silenceS3 }

// silenceS3 stops the S3 client from writing to standard error, which it does for each response
// without a checksum. It still validates the checksums that it gets. The driver has no option for
// the client's logger.
func silenceS3(b *blob.Bucket) {
	var client *s3.Client
	if b.As(&client) {
		*client = *s3.New(client.Options(), func(o *s3.Options) { o.Logger = logging.Nop{} })
	}
}
