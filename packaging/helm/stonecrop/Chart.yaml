apiVersion: v2
name: stonecrop
description: S3-compatible, erasure-coded object store
type: application
version: 0.1.0
appVersion: 0.1.0
keywords: [s3, object-storage]
