apiVersion: v2
name: stonecrop
description: S3-compatible, erasure-coded object store
type: application
version: 0.6.1
appVersion: 0.6.1
keywords: [s3, object-storage]
