//! The permissions that each page and form needs.
//!
//! A rule lists only actions without which the page or form always fails. It omits actions on other resources than
//! the subject of the page, such as the destination of a copy.

use iam::Action as A;

use self::Needs::{All, Any, Root, RootOr, SnapshotsAnd};
use crate::page_request::PageRequest;

/// The permissions that make a page or form visible.
#[derive(Clone, Copy)]
pub(super) enum Needs {
    All(&'static [A]),
    Any(&'static [A]),
    /// The user must be the root user of the cluster.
    Root,
    /// All of the actions, except for the root user of the cluster, who needs none.
    RootOr(&'static [A]),
    /// All of the actions, and listing the versions of the whole bucket, not only those of a folder.
    SnapshotsAnd(&'static [A]),
}

const NOTHING: Needs = All(&[]);
const CONNECT: &[A] = &[A::CreateUser, A::PutUserPolicy, A::CreateAccessKey];

/// The actions that each make a part of a bucket's settings page useful.
const SETTINGS: &[A] = &[
    A::GetBucketVersioning,
    A::GetBucketTagging,
    A::GetEncryptionConfiguration,
    A::GetBucketObjectLockConfiguration,
    A::GetLifecycleConfiguration,
    A::GetBucketCors,
    A::GetBucketWebsite,
    A::GetBucketLogging,
    A::GetBucketAcl,
    A::GetBucketAbac,
    A::GetBucketDefaultStorageClass,
    A::GetBucketRequestPayment,
    A::AdminGetBucketQuota,
    A::DeleteBucket,
];

pub(super) fn of_page(page: &str) -> Needs {
    match page {
        "search" => All(&[A::ListBucket]),
        "unfinished" => All(&[A::ListBucketMultipartUploads]),
        "share-folder" => All(&[A::GetBucketPolicy]),
        "time" | "changes" | "forks" => SnapshotsAnd(&[]),
        "tables" => Any(&[A::ListNamespaces, A::ListTables]),
        "table" | "view" => All(&[A::GetTableMetadataLocation, A::GetTableData]),
        "table-maintenance" => All(&[A::GetTableBucketMaintenanceConfiguration]),
        "table-restore" => SnapshotsAnd(&[A::RestoreBucket, A::PutTableData]),
        "merge" => All(&[A::MergeBucket]),
        "bucket-replication" => RootOr(&[A::GetReplicationConfiguration]),
        "events" => All(&[A::GetBucketNotification]),
        "access" => All(&[A::GetBucketPolicy]),
        "settings" => Any(SETTINGS),
        "lifecycle" => All(&[A::GetLifecycleConfiguration]),
        "cors" => All(&[A::GetBucketCors]),

        "connect" => All(CONNECT),
        "user" => All(&[A::GetUser]),
        "group" => All(&[A::GetGroup]),
        "role" => All(&[A::GetRole]),
        "users" => All(&[A::ListUsers]),
        "groups" => All(&[A::ListGroups]),
        "roles" => All(&[A::ListRoles]),
        "policies" => All(&[A::ListPolicies]),

        "nodes" | "jobs" | "certificates" | "replication" | "backups" => All(&[A::AdminServerInfo]),
        "site" => Root,
        "notifications" => Any(&[A::AdminServerInfo, A::AdminConfigUpdate]),
        "shadows" => All(&[A::AdminDescribeBatchJob]),
        "classes" => Any(&[A::AdminServerInfo, A::AdminListTier, A::AdminConfigUpdate]),
        "class" => All(&[A::AdminServerInfo, A::AdminConfigUpdate]),
        "work" => Any(&[A::AdminServerInfo, A::AdminHeal, A::AdminRebalance]),
        "trace" => All(&[A::AdminServerTrace]),
        "accounts" | "limit" => All(&[A::AdminConfigUpdate]),
        "limits" => Any(&[A::AdminServerTrace, A::AdminConfigUpdate]),
        _ => NOTHING,
    }
}

pub(super) fn of_form(request: &PageRequest, form: &str) -> Needs {
    let page = request.page();
    of_objects(page, form)
        .or_else(|| of_bucket(page, form))
        .or_else(|| of_identities(request, form))
        .or_else(|| of_cluster(page, form))
        .unwrap_or(NOTHING)
}

fn of_objects(page: &str, form: &str) -> Option<Needs> {
    Some(match (page, form) {
        ("objects", "folder" | "upload") | ("object", "metadata") | ("share-folder", "add-page") => {
            All(&[A::PutObject])
        }
        ("objects", "show-deleted") => All(&[A::ListBucketVersions]),
        ("objects" | "search" | "object", "delete") => All(&[A::DeleteObject]),
        ("objects" | "object", "undelete") => All(&[A::ListBucketVersions, A::DeleteObjectVersion]),
        ("objects" | "search" | "object", "rename" | "move") => All(&[A::GetObject, A::DeleteObject]),
        ("objects" | "search", "copy" | "zip") => All(&[A::GetObject]),
        ("object", "copy" | "share") => Any(&[A::GetObject, A::GetObjectVersion]),
        ("object", "tags") => Any(&[
            A::PutObjectTagging,
            A::PutObjectVersionTagging,
            A::DeleteObjectTagging,
            A::DeleteObjectVersionTagging,
        ]),
        ("object", "retention") => All(&[A::PutObjectRetention]),
        ("object", "hold") => All(&[A::PutObjectLegalHold]),
        ("object", "revert") => All(&[A::GetObjectVersion, A::PutObject]),
        ("object", "delete-version") => All(&[A::DeleteObjectVersion]),
        ("object", "restore") => All(&[A::RestoreObject]),
        ("unfinished", "delete") => All(&[A::AbortMultipartUpload]),
        _ => return None,
    })
}

fn of_bucket(page: &str, form: &str) -> Option<Needs> {
    Some(match (page, form) {
        ("" | "buckets", "create") => All(&[A::CreateBucket]),
        ("table-maintenance", _) => All(&[A::PutTableBucketMaintenanceConfiguration]),
        ("time", "take") => All(&[A::CreateSnapshot]),
        ("time", "schedule") => All(&[A::PutSnapshotSchedule]),
        ("time" | "changes", "restore") => All(&[A::RestoreBucket]),
        ("changes", "fork") | ("forks", "create") => All(&[A::ForkBucket]),
        ("changes", "lock") => All(&[A::LockSnapshot]),
        ("changes", "expiry" | "delete") => All(&[A::DeleteSnapshot]),
        ("forks", "delete") => All(&[A::RemoveBucket]),
        ("merge", "merge") => All(&[A::MergeBucket]),
        ("bucket-replication", "start" | "resume") => RootOr(&[A::PutReplicationConfiguration, A::ExportBucket]),
        ("bucket-replication", "add-site") => Root,
        ("bucket-replication", "pause" | "stop") => RootOr(&[A::PutReplicationConfiguration]),
        ("bucket-replication", "promote") => RootOr(&[A::ExportBucket, A::ReceiveReplica]),
        ("events", "save" | "delete") => All(&[A::PutBucketNotification]),
        ("access", "save") | ("share-folder", "stop") => Any(&[A::PutBucketPolicy, A::DeleteBucketPolicy]),
        ("share-folder", "share") => All(&[A::PutBucketPolicy]),
        ("access", "block") => All(&[A::PutBucketPublicAccessBlock]),
        ("access", "choose") => All(&[A::PutBucketOwnershipControls]),
        ("settings", "quota") => All(&[A::AdminSetBucketQuota]),
        ("settings", "encryption") => All(&[A::PutEncryptionConfiguration]),
        ("settings", "lock") => All(&[A::PutBucketObjectLockConfiguration]),
        ("settings", "tags") => All(&[A::PutBucketTagging]),
        ("settings", "delete-all") => All(&[A::ListBucketVersions, A::DeleteObjectVersion]),
        ("settings", "delete") => All(&[A::DeleteBucket]),
        ("lifecycle", _) => All(&[A::PutLifecycleConfiguration]),
        ("cors", _) => All(&[A::PutBucketCors]),
        _ => return None,
    })
}

fn of_identities(request: &PageRequest, form: &str) -> Option<Needs> {
    Some(All(match (request.page(), form) {
        ("connect", "create") => CONNECT,
        ("users", "create") => &[A::CreateUser],
        ("user", "switch") => &[A::UpdateUser],
        ("user", "delete") => &[A::DeleteUser],
        ("user", "attach") => &[A::AttachUserPolicy],
        ("user", "detach") => &[A::DetachUserPolicy],
        ("user", "delete-inline") => &[A::DeleteUserPolicy],
        ("user" | "group", "join") => &[A::AddUserToGroup],
        ("user" | "group", "leave") => &[A::RemoveUserFromGroup],
        ("user" | "keys", "create-key") => &[A::CreateAccessKey],
        ("user" | "keys", "switch-key") | ("key", "save") => &[A::UpdateAccessKey],
        ("user" | "keys", "delete-key") => &[A::DeleteAccessKey],
        ("groups", "create") => &[A::CreateGroup],
        ("group", "switch") => &[A::UpdateGroup],
        ("group", "delete") => &[A::DeleteGroup],
        ("group", "attach") => &[A::AttachGroupPolicy],
        ("group", "detach") => &[A::DetachGroupPolicy],
        ("group", "delete-inline") => &[A::DeleteGroupPolicy],
        ("roles", "create") => &[A::CreateRole],
        ("role", "trust") => &[A::UpdateAssumeRolePolicy],
        ("role", "save") => &[A::UpdateRole],
        ("role", "delete") => &[A::DeleteRole],
        ("role", "attach") => &[A::AttachRolePolicy],
        ("role", "detach") => &[A::DetachRolePolicy],
        ("role", "delete-inline") => &[A::DeleteRolePolicy],
        ("policy", "save") if request.query.has("arn") => &[A::CreatePolicyVersion],
        ("policy", "save") if request.query.has("role") => &[A::PutRolePolicy],
        ("policy", "save") if request.query.has("group") => &[A::PutGroupPolicy],
        ("policy", "save") if request.query.has("user") => &[A::PutUserPolicy],
        ("policy", "save") | ("policies", "create") => &[A::CreatePolicy],
        ("policy", "delete") => &[A::DeletePolicy],
        _ => return None,
    }))
}

fn of_cluster(page: &str, form: &str) -> Option<Needs> {
    Some(match (page, form) {
        ("nodes", "join") => Root,
        ("nodes", "upgrade") => All(&[A::AdminServerUpdate]),
        ("disk", "replace") => All(&[A::AdminConfigUpdate, A::AdminDecommission]),
        ("class", "tier") => All(&[A::AdminConfigUpdate, A::AdminSetTier]),
        ("node", "add") | ("disk", "label") | ("classes" | "class" | "accounts" | "limits" | "limit", _) => {
            All(&[A::AdminConfigUpdate])
        }
        ("node" | "disk", _) => All(&[A::AdminDecommission]),
        _ => return None,
    })
}
