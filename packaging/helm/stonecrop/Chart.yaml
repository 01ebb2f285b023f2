apiVersion: v2
name: stonecrop
description: S3-compatible, erasure-coded object store
type: application
version: 0.9.0
appVersion: 0.9.0
keywords: [s3, object-storage]
