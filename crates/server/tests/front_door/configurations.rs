//! Configurations of a bucket: set, read, removed, and refused when they are malformed.

use axum::body::{Body, Bytes};
use futures_util::future::{join, join_all};
use futures_util::stream;
use http::StatusCode;
use s3_client::hex_md5;
use s3_wire::REPLACES;
use tokio::sync::oneshot;

use crate::door::Door;

/// For each configuration: its subresource, an example document, and the response to a read when it is not set.
const DOCUMENTS: [(&str, &str, (u16, &str)); 5] = [
    (
        "policy",
        r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:PutBucketWebsite","Resource":"arn:aws:s3:::bucket"}}"#,
        (404, "NoSuchBucketPolicy"),
    ),
    (
        "publicAccessBlock",
        "<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>",
        (404, "NoSuchPublicAccessBlockConfiguration"),
    ),
    (
        "ownershipControls",
        "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerPreferred</ObjectOwnership></Rule></OwnershipControls>",
        (404, "OwnershipControlsNotFoundError"),
    ),
    (
        "tagging",
        "<Tagging><TagSet><Tag><Key>color</Key><Value>red</Value></Tag></TagSet></Tagging>",
        (404, "NoSuchTagSet"),
    ),
    (
        "cors",
        "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin></CORSRule>\
         </CORSConfiguration>",
        (404, "NoSuchCORSConfiguration"),
    ),
];

#[tokio::test]
async fn configurations_are_set_read_and_removed() {
    let door = Door::open().await;
    door.delete("/bucket?publicAccessBlock").send().await;
    for (query, document, missing) in DOCUMENTS {
        let uri = format!("/bucket?{query}");
        assert_eq!(door.get(&uri).send().await.error(), missing, "{query}");
        assert!(door.put(&uri).body(document).send().await.status.is_success(), "{query}");
        let read = door.get(&uri).send().await;
        assert_eq!(read.status, StatusCode::OK, "{query}");
        // The configuration document that GET returned must be accepted by PUT.
        assert!(door.put(&uri).body(read.body.clone()).send().await.status.is_success(), "{query}");
        assert_eq!(door.get(&uri).send().await.body, read.body, "{query}");
        assert_eq!(door.delete(&uri).send().await.status, StatusCode::NO_CONTENT, "{query}");
        assert_eq!(door.get(&uri).send().await.error(), missing, "{query}");
        assert_eq!(door.delete(&uri).send().await.status, StatusCode::NO_CONTENT, "{query}");
        assert_eq!(door.put(&format!("/missing?{query}")).body(document).send().await.error(), (404, "NoSuchBucket"));
    }
}

#[tokio::test]
async fn malformed_configurations_change_nothing() {
    let door = Door::open().await;
    for (query, document, _) in DOCUMENTS {
        let uri = format!("/bucket?{query}");
        door.put(&uri).body(document).send().await;
        let before = door.get(&uri).send().await.body;
        let code = if query == "policy" { "MalformedPolicy" } else { "MalformedXML" };
        for body in ["", "<x/>", &document[..document.len() - 2]] {
            let refused = door.put(&uri).body(body.to_owned()).send().await;
            assert_eq!(refused.error(), (400, code), "{query} {body}");
        }
        let damaged = door.put(&uri).header("content-md5", "1B2M2Y8AsgTpgAmY7PhCfg==").body(document).send().await;
        assert_eq!(damaged.error(), (400, "BadDigest"), "{query}");
        assert_eq!(door.get(&uri).send().await.body, before, "{query}");
    }
}

#[tokio::test]
async fn payment_belongs_to_the_owner_until_it_is_changed() {
    let door = Door::open().await;
    let uri = "/bucket?requestPayment";
    assert_eq!(door.get(uri).send().await.element("Payer"), Some("BucketOwner"));
    let document = "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>";
    assert_eq!(door.put(uri).body(document).send().await.status, StatusCode::OK);
    assert_eq!(door.get(uri).send().await.element("Payer"), Some("Requester"));
}

#[tokio::test]
async fn lists_of_a_bucket_are_set_by_name_header_and_document() {
    let door = Door::open().await;
    let uri = "/bucket?acl";
    assert_eq!(door.get(uri).send().await.elements("Permission"), ["FULL_CONTROL"]);
    assert_eq!(door.put(uri).header("x-amz-acl", "public-read").send().await.status, StatusCode::OK);
    let public = door.get(uri).send().await;
    assert_eq!(public.elements("Permission"), ["READ", "FULL_CONTROL"]);
    assert_eq!(public.elements("URI"), ["http://acs.amazonaws.com/groups/global/AllUsers"]);
    assert_eq!(door.put(uri).header("x-amz-acl", "private").send().await.status, StatusCode::OK);
    assert_eq!(door.put(uri).body(public.body).send().await.status, StatusCode::OK);
    assert_eq!(door.get(uri).send().await.elements("Permission"), ["READ", "FULL_CONTROL"]);

    for (name, value, expected) in [
        ("x-amz-acl", "public", (400, "InvalidArgument")),
        ("x-amz-grant-read", "id=nobody", (400, "InvalidArgument")),
        ("x-amz-grant-read", "emailAddress=a@b.c", (400, "UnresolvableGrantByEmailAddress")),
    ] {
        assert_eq!(door.put(uri).header(name, value).send().await.error(), expected, "{name}: {value}");
    }
    assert_eq!(door.put(uri).body("<x>").send().await.error(), (400, "MalformedACLError"));

    let enforced =
        "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>";
    let controls = door.put("/bucket?ownershipControls").body(enforced).send().await;
    assert_eq!(controls.error(), (400, "InvalidBucketAclWithObjectOwnership"));
    door.put(uri).header("x-amz-acl", "private").send().await;
    assert_eq!(door.put("/bucket?ownershipControls").body(enforced).send().await.status, StatusCode::OK);
    let refused = door.put(uri).header("x-amz-acl", "public-read").send().await;
    assert_eq!(refused.error(), (400, "AccessControlListNotSupported"));
}

#[tokio::test]
async fn pages_of_other_origins_see_what_the_rules_let_them() {
    let door = Door::open().await;
    let rules = "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>http://*.a</AllowedOrigin>\
                 <AllowedHeader>x-*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>9</MaxAgeSeconds>\
                 </CORSRule></CORSConfiguration>";
    assert_eq!(door.put("/bucket?cors").body(rules).send().await.status, StatusCode::OK);
    let request = |origin: &str, method: &str, header: &str| {
        let call = door.options("/bucket/key").anonymously().header("origin", origin);
        call.header("access-control-request-method", method).header("access-control-request-headers", header)
    };
    let allowed = request("http://www.a", "GET", "X-Amz-Date").send().await;
    assert_eq!(allowed.status, StatusCode::OK);
    for (name, value) in [
        ("access-control-allow-origin", "http://www.a"),
        ("access-control-allow-methods", "GET"),
        ("access-control-allow-headers", "x-amz-date"),
        ("access-control-expose-headers", "ETag"),
        ("access-control-max-age", "9"),
        ("access-control-allow-credentials", "true"),
    ] {
        assert_eq!(allowed.header(name), Some(value), "{name}");
    }
    for (origin, method, header) in
        [("http://www.b", "GET", "x-a"), ("http://www.a", "PUT", "x-a"), ("http://www.a", "GET", "range")]
    {
        assert_eq!(request(origin, method, header).send().await.error(), (403, "AccessForbidden"));
    }
    let missing = door.get("/bucket/missing").header("origin", "http://www.a").send().await;
    assert_eq!(missing.error(), (404, "NoSuchKey"));
    assert_eq!(missing.header("access-control-allow-origin"), Some("http://www.a"), "errors can be read too");
    let elsewhere = door.get("/bucket?list-type=2").header("origin", "http://b").send().await;
    assert_eq!((elsewhere.status, elsewhere.header("access-control-allow-origin")), (StatusCode::OK, None));
}

#[tokio::test]
async fn of_concurrent_changes_that_replace_the_same_rules_only_one_succeeds() {
    let door = Door::open().await;
    let policy = r#"{"Statement":{"Sid":"NAME","Effect":"Deny","Principal":"*",
        "Action":"s3:PutBucketWebsite","Resource":"arn:aws:s3:::bucket"}}"#;
    let cors = "<CORSConfiguration><CORSRule><ID>NAME</ID><AllowedMethod>GET</AllowedMethod>\
                <AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>";
    let lifecycle = "<LifecycleConfiguration><Rule><ID>NAME</ID><Status>Enabled</Status><Filter/>\
                     <Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>";
    for (query, document) in [("policy", policy), ("cors", cors), ("lifecycle", lifecycle)] {
        let (uri, mut seen) = (format!("/bucket?{query}"), hex_md5(b""));
        for round in 0..3 {
            let names = Vec::from_iter((0..8).map(|number| format!("Round{round}Rule{number}")));
            let put =
                |name: &String| door.put(&uri).header(REPLACES, &seen).body(document.replace("NAME", name)).send();
            let responses = join_all(names.iter().map(put)).await;
            let (saved, refused): (Vec<_>, Vec<_>) =
                responses.iter().zip(&names).partition(|(response, _)| response.status.is_success());
            assert_eq!(saved.len(), 1, "{query}: {responses:?}");
            assert!(refused.iter().all(|(response, _)| matches!(response.error().0, 409 | 412)), "{responses:?}");
            assert_eq!(door.delete(&uri).header(REPLACES, &seen).send().await.error(), (412, "PreconditionFailed"));
            let read = door.get(&uri).send().await;
            assert!(read.text().contains(saved[0].1.as_str()), "{query}");
            seen = hex_md5(&read.body);
        }
        assert_eq!(door.delete(&uri).header(REPLACES, &seen).send().await.status, StatusCode::NO_CONTENT, "{query}");
    }
}

#[tokio::test]
async fn an_import_begins_only_while_the_objects_are_as_the_last_one_has_left_them() {
    let door = Door::open().await;
    let step = async |step: &str| door.post(&format!("/bucket?stonecrop-import&step={step}")).send().await.error().0;
    assert_eq!(door.post("/bucket?stonecrop-import&step=check").send().await.text(), r#"{"checked":true}"#);
    door.store("kept", "1").await;
    assert_eq!(door.post("/bucket?stonecrop-import&step=begin").send().await.text(), r#"{"checked":false}"#);
    for (key, content) in [("added", Some("")), ("added", None), ("kept", Some("2")), ("kept", None)] {
        assert_eq!([step("end").await, step("begin").await, step("end").await], [200; 3]);
        match content {
            Some(content) => door.store(key, content).await,
            None => assert!(door.delete(&format!("/bucket/{key}")).send().await.status.is_success()),
        }
        // An import that has changed nothing does not hide the change from the next one.
        assert_eq!([step("end").await, step("begin").await], [200, 412], "{key} {content:?}");
        assert_eq!([step("force").await, step("begin").await], [200; 2]);
    }
    assert_eq!(step("other").await, 400);
}

#[tokio::test]
async fn an_import_notices_a_put_that_was_authorized_before_it() {
    // The steps before the PUT, the status of the import's start, and that of the PUT.
    for (earlier, begun, stored) in [(&["record", "end"][..], 412, 200), (&[][..], 200, 503)] {
        let door = Door::open().await;
        let step =
            async |step: &str| door.post(&format!("/bucket?stonecrop-import&step={step}")).send().await.error().0;
        for name in earlier {
            assert_eq!(step(name).await, 200);
        }
        let ((ask, asked), (release, released)) = (oneshot::channel(), oneshot::channel());
        let body = stream::once(async move {
            ask.send(()).unwrap();
            released.await.map(|()| Bytes::from_static(b"own"))
        });
        let put = door.respond(door.put("/bucket/key").body("own").sign().map(|_| Body::from_stream(body)));
        let import = async {
            asked.await.unwrap();
            let statuses = [step("record").await, step("begin").await];
            release.send(()).unwrap();
            statuses
        };
        let (response, statuses) = join(put, import).await;
        assert_eq!((statuses, response.error().0), ([200, begun], stored));
        let deletion = door.delete("/bucket/key").header("x-stonecrop-importing", "checked").send().await;
        assert_eq!([deletion.error().0, step("end").await, step("begin").await], [412, 200, 412]);
        assert_eq!(door.keys().await, ["key"]);
    }
}

#[tokio::test]
async fn a_change_by_a_client_stops_an_unfinished_import() {
    let door = Door::open().await;
    let step = async |step: &str| door.post(&format!("/bucket?stonecrop-import&step={step}")).send().await.error().0;
    let import = async |kind| door.put("/bucket/key").header("x-stonecrop-importing", kind).send().await.error().0;
    let changes = [
        door.put("/bucket/key"),
        door.put("/bucket/copy").header("x-amz-copy-source", "/bucket/key"),
        door.put("/bucket/key?tagging").body("<Tagging><TagSet></TagSet></Tagging>"),
        door.put("/bucket/renamed?renameObject").header("x-amz-rename-source", "/bucket/key"),
        door.delete("/bucket/key?tagging"),
        door.delete("/bucket/key"),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        assert_eq!([step("force").await, import("checked").await, step("check").await], [200; 3], "{index}");
        assert!(change.send().await.status.is_success(), "{index}");
        assert_eq!([import("checked").await, import("forced").await], [412, 200], "{index}");
        assert_eq!([step("end").await, step("begin").await], [200, 412], "{index}");
    }
}
