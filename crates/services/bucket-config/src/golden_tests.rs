//! Golden samples of stored bucket configurations. A node denies access to a bucket whose configuration it cannot
//! parse.

use golden::Samples;
use iam::acl::Acl;
use iam::{ObjectOwnership, PublicAccessBlock};
use s3_wire::xml::DECLARATION;

use super::*;

const GRANTS: &str = "<Grant><Grantee><ID>1</ID></Grantee><Permission>READ</Permission></Grant>\
    <Grant><Grantee><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee><Permission>WRITE</Permission></Grant>";
const MINIO_POLICY: &str = r#"{"Dialect":"MinIO","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::bucket/*"}]}"#;
const POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::bucket/*"}]}"#;
pub(crate) const INVENTORIES: &str = "<Inventories><InventoryConfiguration><Id>all</Id><IsEnabled>true</IsEnabled>\
    <Destination><S3BucketDestination><AccountId>123456789012</AccountId><Bucket>arn:aws:s3:::reports</Bucket>\
    <Format>CSV</Format><Prefix>d</Prefix><Encryption><SSE-KMS><KeyId>key</KeyId></SSE-KMS></Encryption>\
    </S3BucketDestination></Destination><Filter><Prefix>a/</Prefix></Filter>\
    <IncludedObjectVersions>All</IncludedObjectVersions><OptionalFields><Field>Size</Field></OptionalFields>\
    <Schedule><Frequency>Weekly</Frequency></Schedule><Due>5</Due></InventoryConfiguration></Inventories>";

/// Adds the stored form of a client's document to the samples.
fn add<D: Document>(samples: &mut Samples, level: u16, name: &str, document: &str) {
    let written = D::parse(document.as_bytes(), "bucket").unwrap_or_else(|error| panic!("{name}: {error}")).write();
    assert_eq!(D::parse(written.as_bytes(), "bucket").unwrap().write(), written, "{name} is read as something else");
    let content = written.strip_prefix(DECLARATION).unwrap_or(&written);
    samples.add(level, &format!("{}-{name}", D::KIND), content);
}

#[test]
fn golden_configurations() {
    let mut samples = Samples::new("configurations");
    add::<BucketPolicy>(&mut samples, 1, "policy", POLICY);
    add::<BucketPolicy>(&mut samples, 7, "minio-policy", MINIO_POLICY);
    let flags = ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"];
    let flags: String = flags.iter().map(|flag| format!("<{flag}>true</{flag}>")).collect();
    let block = format!("<PublicAccessBlockConfiguration>{flags}</PublicAccessBlockConfiguration>");
    add::<PublicAccessBlock>(&mut samples, 1, "public-access", &block);
    for owner in ["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"] {
        let rule = format!("<Rule><ObjectOwnership>{owner}</ObjectOwnership></Rule>");
        add::<ObjectOwnership>(&mut samples, 1, owner, &format!("<OwnershipControls>{rule}</OwnershipControls>"));
    }
    let owner = "<Owner><ID>1</ID></Owner>";
    let list = format!("{owner}<AccessControlList>{GRANTS}</AccessControlList>");
    add::<Acl>(&mut samples, 1, "list", &format!("<AccessControlPolicy>{list}</AccessControlPolicy>"));
    let tag = "<Tag><Key>tag</Key><Value>value</Value></Tag>";
    add::<Tags>(&mut samples, 1, "tags", &format!("<Tagging><TagSet>{tag}</TagSet></Tagging>"));
    let rule = "<CORSRule><ID>a</ID><AllowedMethod>GET</AllowedMethod><AllowedOrigin>https://*.example.com</AllowedOrigin>\
        <AllowedHeader>x-amz-*</AllowedHeader><MaxAgeSeconds>60</MaxAgeSeconds><ExposeHeader>ETag</ExposeHeader></CORSRule>";
    add::<Cors>(&mut samples, 1, "cors", &format!("<CORSConfiguration>{rule}</CORSConfiguration>"));
    for payer in ["Requester", "BucketOwner"] {
        let payment = format!("<RequestPaymentConfiguration><Payer>{payer}</Payer></RequestPaymentConfiguration>");
        add::<Payer>(&mut samples, 1, payer, &payment);
    }
    add_lifecycle(&mut samples, tag);
    let by_default = "<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>key</KMSMasterKeyID>";
    let by_default = format!("<ApplyServerSideEncryptionByDefault>{by_default}</ApplyServerSideEncryptionByDefault>");
    let rule = format!("<Rule>{by_default}<BucketKeyEnabled>true</BucketKeyEnabled></Rule>");
    let encryption = format!("<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>");
    add::<BucketEncryption>(&mut samples, 1, "encryption", &encryption);
    let target = "<TargetBucket>logs</TargetBucket><TargetPrefix>p/</TargetPrefix>";
    let format = "<PartitionedPrefix><PartitionDateSource>EventTime</PartitionDateSource></PartitionedPrefix>";
    let logging =
        format!("{target}<TargetGrants>{GRANTS}</TargetGrants><TargetObjectKeyFormat>{format}</TargetObjectKeyFormat>");
    let logging = format!("<BucketLoggingStatus><LoggingEnabled>{logging}</LoggingEnabled></BucketLoggingStatus>");
    add::<LoggingStatus>(&mut samples, 1, "logging", &logging);
    let pages = "<IndexDocument><Suffix>index.html</Suffix></IndexDocument><ErrorDocument><Key>error.html</Key></ErrorDocument>";
    let condition = "<Condition><KeyPrefixEquals>docs/</KeyPrefixEquals></Condition>";
    let redirect = "<Redirect><ReplaceKeyPrefixWith>documents/</ReplaceKeyPrefixWith></Redirect>";
    let rules = format!("<RoutingRules><RoutingRule>{condition}{redirect}</RoutingRule></RoutingRules>");
    add::<Website>(&mut samples, 1, "website", &format!("<WebsiteConfiguration>{pages}{rules}</WebsiteConfiguration>"));
    let status = "<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>";
    add::<Acceleration>(&mut samples, 1, "acceleration", status);
    add::<Abac>(&mut samples, 1, "abac", "<AbacStatus><Status>Enabled</Status></AbacStatus>");
    samples.check();
}

#[test]
fn golden_inventories() {
    let mut samples = Samples::new("inventories");
    add::<inventory::Inventories>(&mut samples, 5, "inventories", INVENTORIES);
    samples.check();
}

fn add_lifecycle(samples: &mut Samples, tag: &str) {
    let filter =
        format!("<Filter><And><Prefix>a/</Prefix>{tag}<ObjectSizeGreaterThan>5</ObjectSizeGreaterThan></And></Filter>");
    let noncurrent = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>\
        <NewerNoncurrentVersions>5</NewerNoncurrentVersions></NoncurrentVersionExpiration>";
    let rule = format!(
        "<Rule><ID>one</ID><Status>Enabled</Status>{filter}<Expiration><Days>3</Days></Expiration>{noncurrent}</Rule>"
    );
    let abort = "<DaysAfterInitiation>7</DaysAfterInitiation>";
    let abort = format!("<AbortIncompleteMultipartUpload>{abort}</AbortIncompleteMultipartUpload>");
    let date = "<Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>";
    let rules = format!("{rule}<Rule><ID>two</ID><Status>Disabled</Status><Filter/>{date}{abort}</Rule>");
    add::<Lifecycle>(samples, 1, "lifecycle", &format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>"));
    let small = "<TransitionDefaultMinimumObjectSize>varies_by_storage_class</TransitionDefaultMinimumObjectSize>";
    let document = format!("<LifecycleConfiguration>{rules}{small}</LifecycleConfiguration>");
    add::<Lifecycle>(samples, 2, "small-objects", &document);
}
