//! Tests that authorization sees the effect of a request, not the claims of its headers.

use std::sync::Arc;

use encryption::{EnvelopeConfig, Envelopes, MasterKey};

use crate::door::{Call, Door, Proof};

const SSE: &str = "x-amz-server-side-encryption";
const TAGGED: &str = r#"{"StringNotEquals": {"s3:RequestObjectTag/class": "open"}}"#;
/// Conditions under which a write is denied, each with the header that avoids the denial.
const REQUIREMENTS: [(&str, &str, &str); 5] = [
    (r#"{"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}}"#, SSE, "AES256"),
    (r#"{"Null": {"s3:x-amz-server-side-encryption": "true"}}"#, SSE, "aws:kms"),
    (r#"{"StringNotEquals": {"s3:x-amz-storage-class": "STANDARD_IA"}}"#, "x-amz-storage-class", "STANDARD_IA"),
    (r#"{"StringNotEquals": {"s3:x-amz-acl": "public-read"}}"#, "x-amz-acl", "public-read"),
    (TAGGED, "x-amz-tagging", "class=open"),
];

/// Opens a store that has a master key.
async fn open() -> Door {
    let door = Door::open().await;
    let master = MasterKey::parse(&format!("{}=", "A".repeat(43))).unwrap();
    let config = EnvelopeConfig { master, service: None, s3_key: None };
    door.store.keys().unlock(Arc::new(Envelopes::new(&door.env, config)));
    door
}

async fn status(call: Call<'_>) -> u16 {
    call.send().await.status.as_u16()
}

async fn set_statement(door: &Door, fields: &str) {
    let policy = format!(r#"{{"Version": "2012-10-17", "Statement": {{"Principal": "*", {fields}}}}}"#);
    assert_eq!(status(door.put("/bucket?policy").body(policy)).await, 204);
}

async fn deny_in_vault(door: &Door, condition: &str) {
    let denial = r#""Effect": "Deny", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::bucket/vault/*""#;
    set_statement(door, &format!(r#"{denial}, "Condition": {condition}"#)).await;
}

async fn encrypt_by_default(door: &Door) {
    let document = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256\
                    </SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
    assert_eq!(status(door.put("/bucket?encryption").body(document)).await, 200);
}

fn rename(door: &Door) -> Call<'_> {
    door.put("/bucket/vault/key?renameObject").header("x-amz-rename-source", "bucket/draft")
}

/// Starts an upload, and returns its address.
async fn start(call: Call<'_>) -> String {
    format!("/bucket/vault/key?uploadId={}", call.send().await.element("UploadId").unwrap())
}

#[tokio::test]
async fn a_rename_is_judged_by_its_object() {
    let door = open().await;
    for (condition, name, value) in REQUIREMENTS {
        deny_in_vault(&door, condition).await;
        door.store("draft", "plain").await;
        assert_eq!(status(rename(&door).header(name, value)).await, 403, "{condition}");
        assert_eq!(status(door.put("/bucket/draft").header(name, value)).await, 200);
        for _repetition in 0..2 {
            assert_eq!(status(rename(&door).header("x-amz-client-token", value)).await, 200, "{condition}");
        }
    }
}

#[tokio::test]
async fn a_rename_or_an_append_adds_no_plaintext_to_an_encrypted_bucket() {
    let door = open().await;
    door.store("draft", "plain").await;
    encrypt_by_default(&door).await;
    assert_eq!(rename(&door).send().await.error(), (400, "EncryptionTypeMismatch"));
    let append = door.put("/bucket/draft").header("x-amz-write-offset-bytes", "5").body("more");
    assert_eq!(append.send().await.error(), (400, "EncryptionTypeMismatch"));
    door.store("draft", "encrypted").await;
    assert_eq!(status(rename(&door)).await, 200);
}

#[tokio::test]
async fn a_rename_brings_no_attribute_that_is_denied() {
    let door = open().await;
    let denial = r#""Effect": "Deny", "Action": ["s3:PutObjectAcl", "s3:PutObjectTagging"]"#;
    set_statement(&door, &format!(r#"{denial}, "Resource": "arn:aws:s3:::bucket/vault/*""#)).await;
    for (name, value, expected) in
        [("x-amz-acl", "public-read", 403), ("x-amz-tagging", "a=b", 403), (SSE, "AES256", 200)]
    {
        assert_eq!(status(door.put("/bucket/draft").header(name, value)).await, 200);
        assert_eq!(status(rename(&door)).await, expected, "{name}");
    }
}

#[tokio::test]
async fn nothing_overwrites_in_a_write_once_folder() {
    let door = open().await;
    deny_in_vault(&door, r#"{"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}"#)
        .await;
    door.store("draft", "first").await;
    assert_eq!(status(rename(&door).header("if-none-match", "*")).await, 200);
    door.store("draft", "second").await;
    assert_eq!(status(rename(&door)).await, 403);
    for call in [rename(&door), door.put("/bucket/vault/key")] {
        assert_eq!(status(call.header("if-none-match", "\"another\"")).await, 403);
    }
    assert_eq!(door.get("/bucket/vault/key").send().await.text(), "first");
}

#[tokio::test]
async fn a_copy_cannot_claim_tags_that_it_does_not_get() {
    let door = open().await;
    deny_in_vault(&door, TAGGED).await;
    door.store("draft", "untagged").await;
    let copy = || {
        door.put("/bucket/vault/key").header("x-amz-copy-source", "bucket/draft").header("x-amz-tagging", "class=open")
    };
    assert_eq!(status(copy()).await, 403);
    assert_eq!(status(copy().header("x-amz-tagging-directive", "REPLACE")).await, 200);
}

#[tokio::test]
async fn parts_are_judged_by_their_upload() {
    let door = open().await;
    let plain = start(door.post("/bucket/vault/key?uploads")).await;
    for (condition, name, value) in REQUIREMENTS {
        deny_in_vault(&door, condition).await;
        assert_eq!(status(door.put(&format!("{plain}&partNumber=1")).header(name, value)).await, 403, "{condition}");
        let upload = start(door.post("/bucket/vault/key?uploads").header(name, value)).await;
        let part = door.put(&format!("{upload}&partNumber=1")).body("part").send().await;
        let part = format!("<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>", part.header("etag").unwrap());
        for _repetition in 0..2 {
            let parts = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
            assert_eq!(door.post(&upload).body(parts).send().await.error(), (200, ""), "{condition}");
        }
    }
    // This policy makes clients use the default encryption.
    encrypt_by_default(&door).await;
    deny_in_vault(&door, r#"{"Null": {"s3:x-amz-server-side-encryption": "false"}}"#).await;
    let upload = start(door.post("/bucket/vault/key?uploads")).await;
    assert_eq!(status(door.put(&format!("{upload}&partNumber=1"))).await, 200);
}

#[tokio::test]
async fn a_condition_does_not_hide_that_an_upload_is_gone() {
    let door = open().await;
    deny_in_vault(&door, TAGGED).await;
    let upload = start(door.post("/bucket/vault/key?uploads").header("x-amz-tagging", "class=open")).await;
    assert_eq!(status(door.delete(&upload)).await, 204);
    let part = format!("{upload}&partNumber=1");
    assert_eq!(door.put(&part).send().await.error(), (404, "NoSuchUpload"));
    assert_eq!(status(door.put(&part).anonymously()).await, 403);
}

#[tokio::test]
async fn a_default_retention_does_not_deny_a_repeated_completion() {
    use base64::Engine;
    use md5::Digest;

    let door = open().await;
    let put = |uri: &str, body: &'static str| {
        let digest = base64::engine::general_purpose::STANDARD.encode(md5::Md5::digest(body));
        door.put(uri).header("content-md5", &digest).body(body)
    };
    assert_eq!(status(door.delete("/bucket")).await, 204);
    assert_eq!(status(door.put("/bucket").header("x-amz-bucket-object-lock-enabled", "true")).await, 200);
    let default = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
                   <Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    assert_eq!(status(put("/bucket?object-lock", default)).await, 200);
    deny_in_vault(&door, r#"{"Null": {"s3:object-lock-mode": "false"}}"#).await;
    let upload = start(door.post("/bucket/vault/key?uploads")).await;
    let part = put(&format!("{upload}&partNumber=1"), "part").send().await;
    let part = format!("<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>", part.header("etag").unwrap());
    for _repetition in 0..2 {
        let parts = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
        assert_eq!(door.post(&upload).body(parts).send().await.error(), (200, ""));
    }
}

#[tokio::test]
async fn extension_headers_must_be_signed() {
    let door = open().await;
    for proof in [Proof::Header, Proof::Presigned] {
        for name in ["x-minio-source-mtime", "x-stonecrop-source-version-id"] {
            let mut request = door.put("/bucket/key").proof(proof).sign();
            request.headers_mut().insert(name, "2020-01-01T00:00:00Z".parse().unwrap());
            assert_eq!(door.respond(request).await.element("HeadersNotSigned"), Some(name));
        }
    }
}

#[tokio::test]
async fn only_a_declared_replica_is_exempt_from_the_default_retention() {
    use base64::Engine;
    use md5::Digest;

    let door = open().await;
    let put = |uri, body: &'static str| {
        let digest = base64::engine::general_purpose::STANDARD.encode(md5::Md5::digest(body));
        door.put(uri).header("content-md5", &digest).body(body)
    };
    assert_eq!(status(door.put("/locked").header("x-amz-bucket-object-lock-enabled", "true")).await, 200);
    let default = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
                   <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    assert_eq!(status(put("/locked?object-lock", default)).await, 200);
    let dated = || put("/locked/key", "text").header("x-minio-source-mtime", "2020-01-01T00:00:00Z");
    let declared = || dated().header("x-minio-source-replication-request", "true");
    for (call, mode) in [(dated(), Some("COMPLIANCE")), (declared(), None)] {
        assert_eq!(status(call).await, 200);
        assert_eq!(door.head("/locked/key").send().await.header("x-amz-object-lock-mode"), mode);
    }
    assert_eq!(status(declared().proof(Proof::Presigned)).await, 403);
    let policy = r#"{"Version": "2012-10-17", "Statement": {"Principal": "*", "Effect": "Allow", "Action": "s3:*",
                     "Resource": ["arn:aws:s3:::locked", "arn:aws:s3:::locked/*"]}}"#;
    assert_eq!(status(put("/locked?policy", policy)).await, 204);
    assert_eq!(status(dated().by_other()).await, 200);
    assert_eq!(status(declared().by_other()).await, 403);
}

#[tokio::test]
async fn an_object_under_a_kms_key_needs_an_authenticated_reader() {
    let door = open().await;
    set_statement(&door, r#""Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::bucket/*""#).await;
    for (method, expected) in [("AES256", 200), ("aws:kms", 400), ("aws:kms:dsse", 400)] {
        assert_eq!(status(door.put("/bucket/key").header(SSE, method).body("text")).await, 200);
        assert_eq!(status(door.get("/bucket/key").proof(Proof::Presigned)).await, 200);
        let revalidation = door.get("/bucket/key").header("if-none-match", "*").anonymously();
        assert_eq!(status(revalidation).await, if expected == 200 { 304 } else { expected }, "{method}");
        for call in [
            door.get("/bucket/key"),
            door.head("/bucket/key"),
            door.get("/bucket/key?attributes").header("x-amz-object-attributes", "Checksum"),
            door.put("/bucket/copy").header("x-amz-copy-source", "bucket/key"),
        ] {
            assert_eq!(status(call.anonymously()).await, expected, "{method}");
        }
    }
}

#[tokio::test]
async fn a_deny_of_listing_covers_inventory_reports() {
    let door = open().await;
    assert_eq!(status(door.put("/bucket?inventory&id=all")).await, 400);
    set_statement(&door, r#""Effect": "Deny", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bucket""#).await;
    assert_eq!(status(door.put("/bucket?inventory&id=all")).await, 403);
}
