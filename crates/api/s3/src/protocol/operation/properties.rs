//! The properties of operations that authorization, logs and events depend on.
//!
//! Each operation declares one value of each type in `operations!`. The methods here only interpret these values.

use http::Method;
use store::events::Transfer;

use super::Operation;

/// How a request is authorized.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Decider {
    /// Policies and ACLs authorize the operation. GreetPeer needs only a signature.
    Policy,
    /// The handler must evaluate the policies itself, because conditions may depend on the body or the upload.
    Handler,
    /// The operator may run the operation on any account's buckets. Policies decide for other callers.
    OperatorOrPolicy,
    /// The operation is cluster-wide and reserved for the operator.
    OperatorOnly,
}

/// The object or upload that a request addresses, as far as authorization and events depend on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    /// Only the bucket and the key matter for authorization. No object or upload is read before the handler runs.
    NameOnly,
    /// The operation reads the data or attributes of an existing object, whose ACL and tags apply to authorization.
    ReadsObject,
    /// The operation changes the attributes of an existing object, whose ACL and tags apply to authorization.
    ChangesObject,
    /// The operation creates an object from the request body or from a form.
    PutsObject,
    /// The operation creates an object from another object.
    CopiesObject,
    /// The operation gives an existing object a new key.
    RenamesObject,
    /// The operation starts a multipart upload.
    StartsUpload,
    /// The operation adds a part to a multipart upload from the request body.
    PutsPart,
    /// The operation adds a part to a multipart upload from another object.
    CopiesPart,
    /// The operation creates an object from the parts of a multipart upload.
    CompletesUpload,
    /// The operation lists or aborts a multipart upload, whose owner has access.
    ManagesUpload,
}

/// The endpoints that serve an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Endpoints {
    /// The operation is served on the regular endpoint and on that of S3 Transfer Acceleration.
    Accelerated,
    /// The operation is served only on the regular endpoint, not on that of S3 Transfer Acceleration.
    Unaccelerated,
}

/// The operation field of a server access log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogName {
    /// The operation is logged as its method and the kind of its target, such as `REST.GET.OBJECT`.
    Target,
    /// The operation is logged as its method and this resource type, such as `REST.GET.CORS`.
    Resource(&'static str),
    /// This text.
    Fixed(&'static str),
}

impl Operation {
    /// Returns whether the operation is cluster-wide and reserved for the operator.
    pub(crate) fn needs_operator(self) -> bool {
        self.decider() == Decider::OperatorOnly
    }

    /// Returns whether the operator may run the operation on any account's buckets, regardless of their policies.
    pub(crate) fn admits_operator(self) -> bool {
        self.decider() == Decider::OperatorOrPolicy
    }

    /// Returns whether the handler performs the authorization.
    pub(crate) const fn authorizes_itself(self) -> bool {
        matches!(self.decider(), Decider::Handler)
    }

    /// Returns whether the operation is available on an S3 Transfer Acceleration endpoint.
    pub(crate) fn supports_acceleration(self) -> bool {
        self.endpoints() == Endpoints::Accelerated
    }

    /// Returns whether the operation reads the data or attributes of an object.
    pub(crate) fn reads_object(self) -> bool {
        self.subject() == Subject::ReadsObject
    }

    /// Returns whether authorization depends on the owner of the addressed upload.
    pub(crate) fn needs_upload(self) -> bool {
        self.subject() == Subject::ManagesUpload
    }

    /// Returns whether the operation writes to an upload, whose first request has described the object.
    pub(crate) fn continues_upload(self) -> bool {
        matches!(self.subject(), Subject::PutsPart | Subject::CopiesPart | Subject::CompletesUpload)
    }

    /// Returns whether the operation addresses an existing object.
    pub(crate) fn needs_object(self) -> bool {
        use Subject as S;
        match self.subject() {
            S::ReadsObject | S::ChangesObject => true,
            S::NameOnly | S::PutsObject | S::CopiesObject | S::RenamesObject => false,
            S::StartsUpload | S::PutsPart | S::CopiesPart | S::CompletesUpload | S::ManagesUpload => false,
        }
    }

    /// Returns whether headers can set the tags, ACL or lock of a new object. Each needs an additional IAM action.
    pub(crate) fn has_header_actions(self) -> bool {
        use Subject as S;
        match self.subject() {
            S::PutsObject | S::CopiesObject | S::StartsUpload => true,
            S::NameOnly | S::ReadsObject | S::ChangesObject | S::RenamesObject => false,
            S::PutsPart | S::CopiesPart | S::CompletesUpload | S::ManagesUpload => false,
        }
    }

    /// Returns the value of the condition key `s3:ObjectCreationOperation`, or `None` if the key is absent.
    pub(crate) fn creates_object(self) -> Option<bool> {
        use Subject as S;
        match self.subject() {
            S::PutsObject | S::CopiesObject | S::RenamesObject | S::CompletesUpload => Some(true),
            S::StartsUpload | S::PutsPart | S::CopiesPart => Some(false),
            S::NameOnly | S::ReadsObject | S::ChangesObject | S::ManagesUpload => None,
        }
    }

    /// Returns the source of the request's data, which determines the name of its event.
    pub(crate) fn transfer(self, method: &Method) -> Transfer {
        use Subject as S;
        match self.subject() {
            S::CopiesObject | S::CopiesPart => Transfer::Copy,
            S::PutsObject if *method == Method::POST => Transfer::Form,
            S::NameOnly | S::ReadsObject | S::ChangesObject | S::PutsObject | S::RenamesObject => Transfer::Body,
            S::StartsUpload | S::PutsPart | S::CompletesUpload | S::ManagesUpload => Transfer::Body,
        }
    }
}
