//! Golden tests of the identity documents. Field names are part of the format: a renamed field would be read as absent,
//! which could drop a policy that denies access.

use std::collections::BTreeMap;

use env::SeededEntropy;
use golden::{Samples, variants};
use iam::{AccessKey, SecretKey};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::delegation::{TableScope, TokenRecord, unseal};
use crate::dialect::PolicyText;
use crate::holder::Status;
use crate::parent::{Parent, RoleSession};
use crate::plan_claim::Claim;
use crate::provision_state::{Begun, ProvisionState};
use crate::record::*;
use crate::root_secret::session_binding;
use crate::seal::{Seals, TokenKind};
use crate::session::{SessionRecord, Subject};
use crate::token_salt::TokenSalt;
use crate::transfer::Receipt;
use crate::version;

const TIME: u64 = 1_700_000_000_000;

fn text(text: &str) -> String {
    text.to_owned()
}

fn add<R: Serialize + DeserializeOwned>(samples: &mut Samples, name: &str, record: &R) {
    let bytes = encode(record);
    assert_eq!(encode(&decode::<R>(name, &bytes).unwrap()), bytes, "{name} is read as something else");
    assert_eq!(bytes[0] == version::EXTENDED, name.contains("extended"), "{name} has the wrong version");
    samples.add(if bytes[0] == version::EXTENDED { version::EXTENDED_LEVEL } else { 1 }, name, bytes);
}

#[test]
fn golden_identities() {
    let mut samples = Samples::new("identities");
    let tags = BTreeMap::from([(text("tag"), text("value"))]);
    let key = |expires| KeyRecord {
        id: text("KEY"),
        sealed: text("c2VhbGVk"),
        active: true,
        created: TIME,
        expires,
        ..KeyRecord::default()
    };
    let keys = vec![key(None), key(Some(TIME))];
    let grants = Grants { inline: [(text("policy"), text("{}"))].into(), attached: [text("arn:policy")].into() };
    let (name, path, id) = (text("Name"), text("/path/"), text("ID"));
    let boundary = Some(text("arn:boundary"));

    let begun = Begun { by: text("start"), stamp: text("1.2") };
    let state = ProvisionState {
        values: vec![ProvisionState::digest("value")],
        begun: Some(begun),
        ..ProvisionState::default()
    };
    samples.add(3, "given", state.encode());
    samples.add(3, "given-settled", ProvisionState { begun: None, ..state }.encode());
    let values = vec![text("there"), text(ProvisionState::DROPPED)];
    let state = ProvisionState { values, begun: None, entry: Some(text("member ann staff")), holders: [1, 3].into() };
    samples.add(8, "given-dropped", state.encode());
    let claim = Claim {
        entry: text("user ann"),
        plans: [text("web")].into(),
        marks: [text("AIDA")].into(),
        ..Claim::default()
    };
    samples.add(8, "claim", claim.encode());
    add(&mut samples, "key-owner", &KeyOwner { account: text("123456789012"), user: Some(text("name")) });
    add(&mut samples, "key-owner-root", &KeyOwner { account: text("123456789012"), user: None });
    let account = AccountRecord {
        canonical_id: text("canonical"),
        name: name.clone(),
        email: Some(text("a@b")),
        created: TIME,
        keys: keys.clone(),
    };
    add(&mut samples, "account", &account);
    add(&mut samples, "account-least", &AccountRecord { email: None, keys: Vec::new(), ..account });
    let user = UserRecord {
        name: name.clone(),
        path: path.clone(),
        id: id.clone(),
        created: TIME,
        tags: tags.clone(),
        groups: [text("group")].into(),
        grants: grants.clone(),
        boundary: boundary.clone(),
        keys,
        status: Status::Enabled,
    };
    let policy = Some(PolicyText::minio(text("{}")));
    let described = KeyRecord { policy, name: Some(text("name")), description: Some(text("description")), ..key(None) };
    add(&mut samples, "user-extended-key", &UserRecord { keys: vec![described], ..user.clone() });
    add(&mut samples, "user-extended-status", &UserRecord { status: Status::Disabled, ..user.clone() });
    let of_minio = Grants { attached: [text("arn:aws:iam::aws:policy/readwrite")].into(), ..Grants::default() };
    add(&mut samples, "user-extended-policy", &UserRecord { grants: of_minio, ..user.clone() });
    add(&mut samples, "user", &user);
    add(&mut samples, "user-least", &UserRecord { boundary: None, grants: Grants::default(), ..user });
    let members = [text("name")].into();
    let group = GroupRecord {
        name: name.clone(),
        path: path.clone(),
        id: id.clone(),
        created: TIME,
        members,
        status: Status::Enabled,
        grants: grants.clone(),
    };
    add(&mut samples, "group", &group);
    add(&mut samples, "group-extended", &GroupRecord { status: Status::Disabled, ..group });
    let role = RoleRecord {
        name: name.clone(),
        path: path.clone(),
        id: id.clone(),
        created: TIME,
        trust: text("{}"),
        description: Some(text("description")),
        session_seconds_max: 3600,
        tags: tags.clone(),
        grants,
        boundary,
    };
    add(&mut samples, "role", &role);
    add(&mut samples, "role-least", &RoleRecord { description: None, boundary: None, ..role });
    let version = |document| VersionRecord { created: TIME, text: PolicyText::amazon(text(document)) };
    let policy = PolicyRecord {
        name,
        path,
        id,
        created: TIME,
        updated: TIME + 1,
        description: Some(text("description")),
        tags: tags.clone(),
        versions: [(1, version("{}")), (3, version("{ }"))].into(),
        default: 1,
        newest: 3,
        attachments: 4,
        boundaries: 5,
    };
    add(&mut samples, "policy", &policy);
    let versions = [(1, VersionRecord { created: TIME, text: PolicyText::minio(text("{}")) })].into();
    add(&mut samples, "policy-extended", &PolicyRecord { versions, ..policy.clone() });
    add(&mut samples, "policy-least", &PolicyRecord { description: None, ..policy });
    let provider = ProviderRecord {
        url: text("https://issuer"),
        created: TIME,
        client_ids: vec![text("client")],
        thumbprints: vec![text("thumbprint")],
        tags,
    };
    add(&mut samples, "provider", &provider);
    add(&mut samples, "use", &UseRecord { at: TIME, service: text("s3"), region: text("us-east-1") });
    let receipt = Receipt {
        stamp: 5,
        hashes: [(text("iam/user/name"), text("hash"))].into(),
        cluster: Some(text("01")),
        upstream: [text("02")].into(),
        is_rolled_back: true,
        sent: None,
    };
    samples.add(7, "receipt", encode(&receipt));
    samples.add(8, "receipt-merged", encode(&Receipt { sent: Some(text("export")), ..receipt }));
    samples.check();
}

/// The contents of session tokens must stay readable, because sessions outlive an upgrade.
#[test]
fn golden_sessions() {
    let mut samples = Samples::new("sessions");
    let record = |subject: &Subject, limit: Option<&str>| SessionRecord {
        secret: text("secret"),
        account: text("123456789012"),
        subject: subject.clone(),
        issued: TIME,
        expires: TIME + 1,
        policy: limit.map(text),
        policy_arns: limit.into_iter().map(text).collect(),
        tags: limit.map(|limit| (text("tag"), text(limit))).into_iter().collect(),
        transitive: Vec::new(),
        source_identity: limit.map(text),
        provider: limit.map(text),
        parent: None,
        root_binding: None,
        parent_key: None,
        origin_key: None,
        minio_policy: false,
        claims: BTreeMap::new(),
    };
    let (name, id) = (text("name"), text("ID"));
    let subjects = variants!(Subject {
        Root: [Subject::Root],
        User: [Subject::User { name: name.clone(), id: id.clone() }],
        Role: [Subject::Role { name: name.clone(), id: id.clone(), session_name: text("session") }],
        Policy: [Subject::Policy { name: name.clone(), id: id.clone() }],
        External: [Subject::External { name: text("oidc:ann"), policies: [(name, id)].into(), unassigned: [].into() }],
        RestrictedRoot: [Subject::RestrictedRoot],
    });
    let mut add = |level, name: &str, record: SessionRecord| {
        let json = serde_json::to_vec(&record).unwrap();
        let read: SessionRecord = serde_json::from_slice(&json).unwrap();
        assert_eq!(serde_json::to_vec(&read).unwrap(), json);
        samples.add(level, name, json);
    };
    for (name, subject) in subjects {
        let level = match subject {
            Subject::RestrictedRoot => 7,
            Subject::External { .. } => 4,
            Subject::Policy { .. } => 3,
            _ => 1,
        };
        add(level, &format!("{name}-limited"), record(&subject, Some("limit")));
        add(level, &name, record(&subject, None));
    }
    add(2, "transitive", SessionRecord { transitive: vec![text("tag")], ..record(&Subject::Root, Some("limit")) });
    let root_binding = Some(session_binding(&SecretKey::parse("root-secret").unwrap()));
    add(7, "root-binding", SessionRecord { root_binding, ..record(&Subject::Root, None) });
    let claims = BTreeMap::from([(text("groups"), vec![text("staff")])]);
    add(7, "minio", SessionRecord { minio_policy: true, claims, ..record(&Subject::Root, Some("limit")) });
    add(7, "parent-key", SessionRecord { parent_key: Some(text("KEY")), ..record(&Subject::Root, None) });
    let role = RoleSession {
        account: text("123456789012"),
        name: text("name"),
        id: text("ID"),
        session_name: text("session"),
    };
    let of_key = Parent { key: Some(text("KEY")), binding: Some(text("binding")), ..Parent::default() };
    let parent = Some(Parent { provider: Some(text("arn:provider")), roles: vec![role], ..of_key.clone() });
    add(8, "parent", SessionRecord { parent, ..record(&Subject::Root, None) });
    let (policies, unassigned) = ([(text("name"), text("ID"))].into(), [text("name")].into());
    add(9, "unassigned", record(&Subject::External { name: text("ldap:ann"), policies, unassigned }, None));
    samples.check();

    // The fields of level 7 hold the key, and the binding of the root key only.
    for (root_key, binding) in [("KEY", of_key.binding.clone()), ("OTHER", None)] {
        let root_key = AccessKey::parse(root_key).unwrap();
        let mut older = SessionRecord { parent: Some(of_key.clone()), ..record(&Subject::Root, None) };
        older.downgrade(&root_key);
        assert!(older.parent.is_none() && older.parent_key.is_some() == binding.is_none());
        assert_eq!(older.link(&root_key), Parent { binding, ..of_key.clone() });
    }
}

/// The tokens of the catalog outlive an upgrade. Each opens only under the key of its kind.
#[test]
fn golden_catalog_tokens() {
    let entropy = SeededEntropy::new(1);
    let (seals, root) = (Seals::generate(&entropy), SecretKey::parse("root-secret").unwrap());
    let table = Some(TableScope {
        bucket: text("fork"),
        fingerprint: text("1-2"),
        home: text("lake"),
        folder: text("tables/t/"),
        namespace: vec![text("db")],
        name: text("t"),
        uuid: text("uuid"),
        is_staged: true,
    });
    let bare = || TokenRecord { expires: TIME, ..TokenRecord::default() };
    let bearer = || TokenRecord { parent_key: Some(text("KEY")), binding: Some(session_binding(&root)), ..bare() };
    let credential = TokenRecord {
        parent_token: Some(text("token")),
        secret: Some(text("secret")),
        table: table.clone(),
        ..bearer()
    };
    let records =
        [("bearer", "", bearer()), ("table", "ASIT", credential), ("handle", "AIDA", TokenRecord { table, ..bare() })];
    let json = |record: &TokenRecord| serde_json::to_vec(record).unwrap();
    let kinds = [TokenKind::Bearer, TokenKind::Table, TokenKind::Handle, TokenKind::Session];
    let keys = |seals: &Seals| kinds.map(|kind| seals.token_key(kind, &TokenSalt::default()));
    let mut samples = Samples::new("catalog-tokens");
    samples.add(7, "seal", encode(&seals.wrap(&root, &entropy)));
    for ((name, associated, record), sealer) in records.iter().zip(keys(&seals)) {
        samples.add(7, name, sealer.seal_text(&json(record), associated.as_bytes(), &entropy));
    }
    let kept = samples.keep();
    let seals = Seals::unwrap(&decode("iam/seal", &kept["seal"]).unwrap(), &root).unwrap();
    for (own, (name, associated, record)) in records.iter().enumerate() {
        for (index, sealer) in keys(&seals).iter().enumerate() {
            let opened = unseal(sealer, std::str::from_utf8(&kept[*name]).unwrap(), associated).ok();
            assert_eq!(opened.as_ref().map(json), (index == own).then(|| json(record)), "{name}");
        }
    }
}

/// Every published sample of an encrypted secret must stay decryptable with its root secret.
#[test]
fn golden_seals() {
    let entropy = SeededEntropy::new(1);
    let (seals, root) = (Seals::generate(&entropy), SecretKey::parse("root-secret").unwrap());
    let mut samples = Samples::new("seals");
    samples.add(1, "seal", encode(&seals.wrap(&root, &entropy)));
    samples.add(1, "key", seals.keys.seal(b"secret", b"KEY", &entropy));
    let salt = TokenSalt { salt: "5a".repeat(32) };
    samples.add(8, "token-salt", encode(&salt));
    for (level, name, salt) in [(1, "session", TokenSalt::default()), (8, "salted-session", salt)] {
        samples.add(level, name, seals.token_key(TokenKind::Session, &salt).seal_text(b"secret", b"KEY", &entropy));
    }
    let new = SecretKey::parse("new-root-secret").unwrap();
    let rotated = seals.wrap(&root, &entropy).rewrapped(&root, &new, &entropy).unwrap();
    let renewed = rotated.renewed(&new, &entropy).unwrap();
    samples.add(9, "rotated-seal", encode(&rotated));
    samples.add(9, "renewed-seal", encode(&renewed));
    samples.add(9, "later-key", Seals::unwrap(&renewed, &new).unwrap().keys.seal(b"secret", b"KEY", &entropy));
    let kept = samples.keep();
    let renewed = Seals::unwrap(&decode("iam/seal", &kept["renewed-seal"]).unwrap(), &new).unwrap();
    for name in ["key", "later-key"] {
        assert_eq!(renewed.keys.open(&kept[name], b"KEY").unwrap()[..], *b"secret");
    }
    let seals = Seals::unwrap(&decode("iam/seal", &kept["seal"]).unwrap(), &root).unwrap();
    assert_eq!(seals.keys.open(&kept["key"], b"KEY").unwrap()[..], *b"secret");
    let salt = decode("iam/token-salt", &kept["token-salt"]).unwrap();
    for (name, salt) in [("session", TokenSalt::default()), ("salted-session", salt)] {
        let session = std::str::from_utf8(&kept[name]).unwrap();
        assert_eq!(seals.token_key(TokenKind::Session, &salt).open_text(session, b"KEY").unwrap()[..], *b"secret");
    }
}
