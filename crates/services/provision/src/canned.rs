//! Canned bucket policies for anonymous access, equivalent to those of `mc anonymous set`.

/// Returns the policy that grants anonymous users `access` to `bucket`. Returns `Some(None)` for `private`, and `None`
/// for an unknown access level.
pub(crate) fn policy(access: &str, bucket: &str) -> Option<Option<String>> {
    let download = r#""s3:GetObject""#;
    let upload = r#""s3:AbortMultipartUpload","s3:DeleteObject","s3:ListMultipartUploadParts","s3:PutObject""#;
    let (of_bucket, of_objects) = match access {
        "private" | "none" => return Some(None),
        "download" => (r#""s3:GetBucketLocation","s3:ListBucket""#, download.to_owned()),
        "upload" => (r#""s3:GetBucketLocation","s3:ListBucketMultipartUploads""#, upload.to_owned()),
        "public" => (
            r#""s3:GetBucketLocation","s3:ListBucket","s3:ListBucketMultipartUploads""#,
            format!("{download},{upload}"),
        ),
        _ => return None,
    };
    let statement = |actions: &str, resource: &str| {
        format!(
            r#"{{"Effect":"Allow","Principal":"*","Action":[{actions}],"Resource":"arn:aws:s3:::{bucket}{resource}"}}"#
        )
    };
    let statements = [statement(of_bucket, ""), statement(&of_objects, "/*")];
    Some(Some(format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, statements.join(","))))
}
