//! Validation errors of policy documents.

/// The reason why a policy is invalid. The messages match those of AWS where they are known. S3 returns them as
/// `MalformedPolicy`, and IAM as `MalformedPolicyDocument`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PolicyError {
    /// The policy document is not valid text.
    #[error("This policy contains invalid Json")]
    InvalidJson,
    /// The policy document is not JSON, or has a duplicate field. The text gives the cause, the line and the column.
    #[error("This policy contains invalid Json: {0}")]
    JsonSyntax(String),
    /// The policy document is not a JSON object.
    #[error("Policies must be valid JSON and the first byte must be '{{'")]
    NotAnObject,
    /// The policy document exceeds the size limit of its policy type.
    #[error("Policy exceeds the maximum allowed document size.")]
    TooLong,
    /// An element of the policy has the wrong JSON type.
    #[error("Invalid policy syntax.")]
    Syntax,
    /// `Version` is not a known version of the policy language.
    #[error("The policy must contain a valid version string")]
    BadVersion,
    /// The policy's list of statements is empty.
    #[error("Could not parse the policy: Statement is empty!")]
    NoStatement,
    /// A required element of the policy is missing or empty.
    #[error("Missing required field {0}")]
    MissingField(&'static str),
    /// An element of the policy is unknown. Ignoring it would be unsafe, because it might be meant as a restriction.
    #[error("Unknown field {0}")]
    UnknownField(String),
    /// An element is not allowed in this type of policy.
    #[error("Has prohibited field {0}")]
    ProhibitedField(&'static str),
    /// An identity-based policy specifies a principal.
    #[error("Policy document should not specify a principal.")]
    PrincipalNotAllowed,
    /// `Effect` is neither `Allow` nor `Deny`.
    #[error("Invalid effect: {0}")]
    BadEffect(String),
    /// An action in a bucket policy matches no S3 action.
    #[error("Policy has invalid action")]
    BadAction,
    /// An action in an identity-based policy or trust policy has no service prefix.
    #[error("Actions/Conditions must be prefaced by a vendor, e.g., iam, sdb, ec2, etc.")]
    NoVendor,
    /// A trust policy contains an action that is not an STS action.
    #[error("AssumeRole policy may only specify STS AssumeRole actions.")]
    NotSts,
    /// A resource in a bucket policy is outside that bucket.
    #[error("Policy has invalid resource")]
    BadResource,
    /// A resource in an identity-based policy is not an ARN.
    #[error("Resource {0} must be in ARN format or \"*\".")]
    NotAnArn(String),
    /// A statement has no resource of the type to which its action applies.
    #[error("Action does not apply to any resource(s) in statement")]
    ActionDoesNotApply,
    /// A principal in the policy has an unknown format.
    #[error("Invalid principal in policy")]
    BadPrincipal,
    /// An `Allow` statement uses `NotPrincipal`, which would grant access to everyone else.
    #[error("Allow with NotPrincipal is not allowed.")]
    AllowNotPrincipal,
    /// A condition operator is unknown.
    #[error("Invalid Condition type : {0}")]
    BadOperator(String),
    /// A condition key is unknown.
    #[error("Policy has an invalid condition key")]
    BadConditionKey,
    /// A condition value is invalid for its operator.
    #[error("Conditions have an invalid value for key {0}")]
    BadConditionValue(String),
    /// Two statements have the same `Sid`.
    #[error("Statement IDs (SID) in a single policy must be unique.")]
    DuplicateSid,
    /// `Statement` is not a list, which MinIO's dialect requires.
    #[error("Statement must be a list")]
    StatementNotAList,
    /// MinIO's dialect lacks an action, or the statement mixes actions of several services.
    #[error("unsupported action '{0}': MinIO has no such action, or the statement mixes actions of several services")]
    UnsupportedAction(String),
    /// A resource is invalid in MinIO's dialect.
    #[error("invalid resource '{0}'")]
    UnsupportedResource(String),
    /// MinIO's dialect lacks a condition key.
    #[error("invalid condition key '{0}'")]
    UnknownKey(String),
    /// MinIO's dialect does not permit a condition key with an action or an operator.
    #[error("the condition key '{key}' cannot be used with '{with}'")]
    UnsupportedKey {
        /// The condition key.
        key: String,
        /// The action or operator.
        with: String,
    },
}
