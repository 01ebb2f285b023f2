//! Policy templates.

use serde_json::{Value, json};

const READS: [&str; 3] = ["s3:GetBucketLocation", "s3:ListBucket", "s3:GetObject"];
const WRITES: [&str; 5] = [
    "s3:PutObject",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
    "s3:ListBucketMultipartUploads",
];

/// The bucket policy templates: name in URLs, and label.
pub const OF_BUCKETS: [(&str, &str); 3] =
    [("download", "Public downloads"), ("browse", "Public downloads and listing"), ("tls", "TLS only")];

/// Returns the policy for the template of [`OF_BUCKETS`] with this name.
pub fn of_bucket(name: &str, bucket: &str) -> Option<String> {
    let mut statement = match name {
        "download" => json!({ "Effect": "Allow", "Action": "s3:GetObject", "Resource": resources(bucket)[1] }),
        "browse" => allow(&READS, bucket),
        "tls" => json!({
            "Effect": "Deny", "Action": "s3:*", "Resource": resources(bucket),
            "Condition": { "Bool": { "aws:SecureTransport": "false" } },
        }),
        _ => return None,
    };
    statement["Principal"] = "*".into();
    Some(document(&[statement]))
}

/// Returns a policy that grants read access to one bucket.
pub fn read(bucket: &str) -> String {
    document(&[allow(&READS, bucket)])
}

/// Returns a policy that grants read and write access to the objects of one bucket. It does not allow changing settings
/// or deleting versions.
pub fn read_write(bucket: &str) -> String {
    let tags = ["s3:GetObjectTagging", "s3:PutObjectTagging"];
    // Allow setting the `private` ACL, which rclone and other clients send with every upload.
    let mut private = allow(&["s3:PutObjectAcl"], bucket);
    private["Condition"] = json!({ "StringEquals": { "s3:x-amz-acl": "private" } });
    document(&[allow(&[&READS[..], &WRITES, &tags].concat(), bucket), private])
}

fn resources(bucket: &str) -> [String; 2] {
    [format!("arn:aws:s3:::{bucket}"), format!("arn:aws:s3:::{bucket}/*")]
}

fn allow(actions: &[&str], bucket: &str) -> Value {
    json!({ "Effect": "Allow", "Action": actions, "Resource": resources(bucket) })
}

fn document(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}
