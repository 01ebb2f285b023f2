//! The built-in managed policies, which every account can use under their names in AWS and MinIO.

use crate::dialect::{Dialect, PolicyText};

/// A built-in managed policy.
pub(crate) struct Builtin {
    pub(crate) name: &'static str,
    pub(crate) id: &'static str,
    pub(crate) description: &'static str,
    pub(crate) dialect: Dialect,
    pub(crate) document: &'static str,
}

impl Builtin {
    /// Returns whether releases below feature level 7 lack the policy.
    pub(crate) fn is_extended(&self) -> bool {
        !self.dialect.is_amazon() || self.name.starts_with("AmazonS3Tables")
    }

    pub(crate) fn text(&self) -> PolicyText {
        PolicyText { document: self.document.to_owned(), dialect: self.dialect }
    }
}

/// The creation time reported for all built-in policies, in milliseconds since the Unix epoch.
pub(crate) const CREATED: u64 = 1_423_248_000_000;

/// The built-in policies of AWS, sorted by name.
pub(crate) const AMAZON: [Builtin; 8] = [
    Builtin {
        name: "AdministratorAccess",
        id: "ANPAADMINISTRATORACC",
        description: "Provides full access to buckets, tables and identities. Administration requires consoleAdmin.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#,
    },
    Builtin {
        name: "AmazonS3FullAccess",
        id: "ANPAAMAZONS3FULLACCE",
        description: "Provides full access to all buckets.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*","s3-object-lambda:*"],"Resource":"*"}]}"#,
    },
    Builtin {
        name: "AmazonS3ReadOnlyAccess",
        id: "ANPAAMAZONS3READONLY",
        description: "Provides read only access to all buckets.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:Get*","s3:List*","s3:Describe*","s3-object-lambda:Get*","s3-object-lambda:List*"],"Resource":"*"}]}"#,
    },
    Builtin {
        name: "AmazonS3TablesFullAccess",
        id: "ANPAS3TABLESFULLACCE",
        description: "Provides full access to all tables.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3tables:*"],"Resource":"*"}]}"#,
    },
    Builtin {
        name: "AmazonS3TablesReadOnlyAccess",
        id: "ANPAS3TABLESREADONLY",
        description: "Provides read only access to all tables.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3tables:Get*","s3tables:List*"],"Resource":"*"}]}"#,
    },
    Builtin {
        name: "IAMFullAccess",
        id: "ANPAIAMFULLACCESS000",
        description: "Provides full access to identities.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:*"],"Resource":"*"}]}"#,
    },
    Builtin {
        name: "IAMReadOnlyAccess",
        id: "ANPAIAMREADONLYACCES",
        description: "Provides read only access to identities.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:Get*","iam:List*"],"Resource":"*"}]}"#,
    },
    Builtin {
        name: "ReadOnlyAccess",
        id: "ANPAREADONLYACCESS00",
        description: "Provides read only access to buckets and identities.",
        dialect: Dialect::Amazon,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["iam:Get*","iam:List*","s3:Get*","s3:List*"],"Resource":"*"}]}"#,
    },
];

/// The document of MinIO's policy `consoleAdmin`.
pub(crate) const CONSOLE_ADMIN: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:*"]},{"Effect":"Allow","Action":["kms:*"]},{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}"#;

/// The built-in policies of MinIO, sorted by name.
pub(crate) const MINIO: [Builtin; 5] = [
    Builtin {
        name: "consoleAdmin",
        id: "ANPAMINIOCONSOLEADMI",
        description: "Provides full access to all buckets and to administration.",
        dialect: Dialect::Minio,
        document: CONSOLE_ADMIN,
    },
    Builtin {
        name: "diagnostics",
        id: "ANPAMINIODIAGNOSTICS",
        description: "Provides access to the status, metrics and traces of the cluster.",
        dialect: Dialect::Minio,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:BandwidthMonitor","admin:ConsoleLog","admin:OBDInfo","admin:Profiling","admin:Prometheus","admin:ServerInfo","admin:ServerTrace","admin:TopLocksInfo"],"Resource":["arn:aws:s3:::*"]}]}"#,
    },
    Builtin {
        name: "readonly",
        id: "ANPAMINIOREADONLY000",
        description: "Allows reading the objects of all buckets, but not listing them.",
        dialect: Dialect::Minio,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetBucketLocation","s3:GetObject"],"Resource":["arn:aws:s3:::*"]}]}"#,
    },
    Builtin {
        name: "readwrite",
        id: "ANPAMINIOREADWRITE00",
        description: "Provides full access to all buckets.",
        dialect: Dialect::Minio,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}"#,
    },
    Builtin {
        name: "writeonly",
        id: "ANPAMINIOWRITEONLY00",
        description: "Allows writing objects to all buckets.",
        dialect: Dialect::Minio,
        document: r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:PutObject"],"Resource":["arn:aws:s3:::*"]}]}"#,
    },
];

/// Returns all built-in policies, sorted by name.
pub(crate) fn all() -> impl Iterator<Item = &'static Builtin> {
    AMAZON.iter().chain(&MINIO)
}

/// Looks up a built-in policy by its exact name.
pub(crate) fn named(name: &str) -> Option<&'static Builtin> {
    all().find(|builtin| builtin.name == name)
}

/// Returns the ARN of a built-in policy.
pub(crate) fn arn(builtin: &Builtin) -> String {
    crate::arn::of("aws", "policy", "/", builtin.name)
}

/// Looks up a built-in policy by its ARN.
pub(crate) fn find(arn_wanted: &str) -> Option<&'static Builtin> {
    let (account, name) = crate::arn::parse(arn_wanted, "policy")?;
    let found = named(name)?;
    (account == "aws" && arn(found) == arn_wanted).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_of_them_are_policies_in_order_of_name() {
        for builtin in all() {
            builtin.text().compile().unwrap();
            assert_eq!(find(&arn(builtin)).unwrap().name, builtin.name);
        }
        assert!(all().is_sorted_by_key(|builtin| builtin.name));
        assert!(find("arn:aws:iam::aws:policy/Nothing").is_none());
        assert!(find("arn:aws:iam::123456789012:policy/ReadOnlyAccess").is_none());
    }
}
