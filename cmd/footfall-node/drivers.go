package main

import _ "footfall/store/objectstore/drivers" // S3, Google Cloud Storage and Azure Blob Storage
