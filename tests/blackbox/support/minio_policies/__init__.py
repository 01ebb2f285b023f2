"""The differential test of MinIO's policy dialect. See scripts/compatibility/compare-policies."""
