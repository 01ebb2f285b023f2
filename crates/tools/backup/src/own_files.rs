//! [`OwnFiles`]: the files of a repository that is stored in a bucket of the cluster that it backs up.
//!
//! A run omits these files, because every run would otherwise double the repository. It saves the rest of the bucket.

use s3_client::Service;

use crate::file_name::generation;
use crate::repository::{HEAD, Repository, holder_of};
use crate::storage::Storage;

/// The location of a backup repository that is stored in the cluster that it backs up.
#[derive(Clone, Debug)]
pub struct OwnFiles {
    /// The bucket that holds the repository.
    pub bucket: String,
    /// The folder of the repository: empty, or ending with `/`.
    pub prefix: String,
}

impl OwnFiles {
    /// Returns whether `key` is a file of the repository. Other objects in its folder are not.
    pub(crate) fn contains(&self, key: &str) -> bool {
        key.strip_prefix(&self.prefix).is_some_and(|name| name == HEAD || generation(name).is_some())
    }
}

impl Repository {
    /// Returns the location of this repository in `cluster`, if it is stored there. A cluster has many addresses, so
    /// the repository is also recognized by its header file.
    pub(crate) async fn own_files(&self, cluster: &Service) -> Option<OwnFiles> {
        let Storage::Bucket(service, bucket, prefix) = &self.storage else { return None };
        let there = Storage::Bucket(cluster.clone(), bucket.clone(), prefix.clone());
        let is_there = service.endpoint().to_string() == cluster.endpoint().to_string()
            || there.read(HEAD, None).await.is_ok_and(|head| holder_of(&head) == self.holder);
        is_there.then(|| OwnFiles { bucket: bucket.clone(), prefix: prefix.clone() })
    }
}
