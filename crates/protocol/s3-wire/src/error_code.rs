//! The table of all S3 error codes, with their HTTP status codes and default messages.

use http::StatusCode;

/// Declares [`ErrorCode`] and its table in one place.
macro_rules! error_codes {
    ($($variant:ident, $code:literal, $status:ident, $message:literal;)*) => {
        /// A code of the S3 API (Amazon S3 API reference, "Error responses").
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[expect(missing_docs, reason = "the message beside each code in the table documents it")]
        pub enum ErrorCode { $($variant,)* }

        impl ErrorCode {
            /// Returns the code as it appears in `Error/Code`.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $code,)* }
            }

            /// Returns the HTTP status of the response.
            pub fn status(self) -> StatusCode {
                match self { $(Self::$variant => StatusCode::$status,)* }
            }

            /// Returns the default text of `Error/Message`.
            pub fn message(self) -> &'static str {
                match self { $(Self::$variant => $message,)* }
            }
        }
    };
}

error_codes! {
    AccessControlListNotSupported, "AccessControlListNotSupported", BAD_REQUEST, "The bucket does not allow ACLs";
    AccessDenied, "AccessDenied", FORBIDDEN, "Access Denied";
    AccessForbidden, "AccessForbidden", FORBIDDEN, "CORSResponse: CORS is not enabled for this bucket.";
    AnnotationLimitExceeded, "AnnotationLimitExceeded", BAD_REQUEST, "The request would exceed the maximum number of annotations allowed per object.";
    AnnotationNameTooLong, "AnnotationNameTooLong", BAD_REQUEST, "The annotation name exceeds 512 bytes.";
    AuthorizationHeaderMalformed, "AuthorizationHeaderMalformed", BAD_REQUEST, "The authorization header is malformed";
    AuthorizationQueryParametersError, "AuthorizationQueryParametersError", BAD_REQUEST, "Error parsing the authorization query parameters";
    BadRequest, "BadRequest", BAD_REQUEST, "Insufficient information. Origin request header needed.";
    BadDigest, "BadDigest", BAD_REQUEST, "The Content-MD5 you specified did not match what we received.";
    BucketAlreadyExists, "BucketAlreadyExists", CONFLICT, "The requested bucket name is not available. The bucket namespace is shared by all users of the system. Please select a different name and try again.";
    BucketAlreadyOwnedByYou, "BucketAlreadyOwnedByYou", CONFLICT, "Your previous request to create the named bucket succeeded and you already own it.";
    BucketQuotaExceeded, "XMinioAdminBucketQuotaExceeded", BAD_REQUEST, "Bucket quota exceeded";
    BucketNotEmpty, "BucketNotEmpty", CONFLICT, "The bucket you tried to delete is not empty";
    EncryptionTypeMismatch, "EncryptionTypeMismatch", BAD_REQUEST, "The existing object was created with a different encryption type. Subsequent write requests must include the appropriate encryption parameters in the request or while creating the session.";
    EntityTooLarge, "EntityTooLarge", BAD_REQUEST, "Your proposed upload exceeds the maximum allowed size";
    EntityTooSmall, "EntityTooSmall", BAD_REQUEST, "Your proposed upload is smaller than the minimum allowed size";
    ExpiredCursor, "ExpiredCursor", GONE,
        "The change feed does not have all changes since this cursor. Get a new cursor, then list the bucket.";
    ExpiredToken, "ExpiredToken", BAD_REQUEST, "The provided token has expired.";
    IdempotencyParameterMismatch, "IdempotencyParameterMismatch", BAD_REQUEST, "Parameters on this idempotent request are inconsistent with parameters used in previous request(s).";
    IllegalLocationConstraint, "IllegalLocationConstraintException", BAD_REQUEST, "The specified location constraint is incompatible for the region specific endpoint this request was sent to.";
    IllegalVersioningConfiguration, "IllegalVersioningConfigurationException", BAD_REQUEST, "The Versioning element must be specified";
    IncompleteBody, "IncompleteBody", BAD_REQUEST, "You did not provide the number of bytes specified by the Content-Length HTTP header";
    InternalError, "InternalError", INTERNAL_SERVER_ERROR, "We encountered an internal error. Please try again.";
    InvalidAccessKeyId, "InvalidAccessKeyId", FORBIDDEN, "The AWS Access Key Id you provided does not exist in our records.";
    InvalidAnnotationName, "InvalidAnnotationName", BAD_REQUEST, "The annotation name you provided is invalid.";
    InvalidArgument, "InvalidArgument", BAD_REQUEST, "Invalid Argument";
    InvalidBucketAclWithObjectOwnership, "InvalidBucketAclWithObjectOwnership", BAD_REQUEST, "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting";
    InvalidBucketName, "InvalidBucketName", BAD_REQUEST, "The specified bucket is not valid.";
    InvalidBucketState, "InvalidBucketState", CONFLICT, "The request is not valid with the current state of the bucket.";
    InvalidDigest, "InvalidDigest", BAD_REQUEST, "The Content-MD5 you specified was invalid.";
    InvalidEncryptionAlgorithm, "InvalidEncryptionAlgorithmError", BAD_REQUEST, "The encryption request you specified is not valid. The valid value is AES256.";
    InvalidLocationConstraint, "InvalidLocationConstraint", BAD_REQUEST, "The specified location-constraint is not valid";
    InvalidObjectState, "InvalidObjectState", FORBIDDEN, "Restore is not allowed for the object's current storage class";
    InvalidPart, "InvalidPart", BAD_REQUEST, "One or more of the specified parts could not be found.  The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.";
    InvalidPartOrder, "InvalidPartOrder", BAD_REQUEST, "The list of parts was not in ascending order. Parts must be ordered by part number.";
    InvalidPolicyDocument, "InvalidPolicyDocument", BAD_REQUEST, "The content of the form does not meet the conditions specified in the policy document.";
    InvalidPrefix, "InvalidPrefix", BAD_REQUEST, "The annotation prefix you provided is invalid.";
    InvalidRange, "InvalidRange", RANGE_NOT_SATISFIABLE, "The requested range is not satisfiable";
    InvalidRedirectLocation, "InvalidRedirectLocation", BAD_REQUEST, "The website redirect location must have a prefix of 'http://' or 'https://' or '/'.";
    InvalidRequest, "InvalidRequest", BAD_REQUEST, "Invalid Request";
    InvalidRetentionPeriod, "InvalidRetentionPeriod", BAD_REQUEST, "Default retention period must be a positive integer value, at most 36500 days or 100 years.";
    InvalidStorageClass, "InvalidStorageClass", BAD_REQUEST, "The storage class you specified is not valid";
    InvalidTag, "InvalidTag", BAD_REQUEST, "The tag provided was not a valid tag.";
    InvalidTargetBucketForLogging, "InvalidTargetBucketForLogging", BAD_REQUEST, "The target bucket for logging does not exist, is not owned by you, or does not have the appropriate grants for the log-delivery group.";
    InvalidToken, "InvalidToken", BAD_REQUEST, "The provided token is malformed or otherwise invalid.";
    InvalidUri, "InvalidURI", BAD_REQUEST, "Couldn't parse the specified URI.";
    InvalidWriteOffset, "InvalidWriteOffset", BAD_REQUEST, "The write offset value that you specified does not match the current object size.";
    KeyTooLong, "KeyTooLongError", BAD_REQUEST, "Your key is too long";
    KmsNotFound, "KMS.NotFoundException", BAD_REQUEST, "Invalid keyId";
    MalformedAcl, "MalformedACLError", BAD_REQUEST, "The XML you provided was not well-formed or did not validate against our published schema";
    MalformedPolicy, "MalformedPolicy", BAD_REQUEST, "Policies must be valid JSON and the first byte must be '{'";
    MalformedPostRequest, "MalformedPOSTRequest", BAD_REQUEST, "The body of your POST request is not well-formed multipart/form-data.";
    MalformedXml, "MalformedXML", BAD_REQUEST, "The XML you provided was not well-formed or did not validate against our published schema";
    MaxMessageLengthExceeded, "MaxMessageLengthExceeded", BAD_REQUEST, "Your request was too big.";
    MaxPostPreDataLengthExceeded, "MaxPostPreDataLengthExceeded", BAD_REQUEST, "Your POST request fields preceding the upload file were too large.";
    MetadataConfigurationAlreadyExists, "MetadataConfigurationAlreadyExists", CONFLICT, "The bucket already has a metadata configuration.";
    MetadataConfigurationNotFound, "MetadataConfigurationNotFound", NOT_FOUND, "The bucket has no metadata configuration.";
    MetadataTooLarge, "MetadataTooLarge", BAD_REQUEST, "Your metadata headers exceed the maximum allowed metadata size";
    MethodNotAllowed, "MethodNotAllowed", METHOD_NOT_ALLOWED, "The specified method is not allowed against this resource.";
    MissingContentLength, "MissingContentLength", LENGTH_REQUIRED, "You must provide the Content-Length HTTP header.";
    MissingRequestBody, "MissingRequestBodyError", BAD_REQUEST, "Request Body is empty";
    NoSuchAnnotation, "NoSuchAnnotation", NOT_FOUND, "The specified annotation does not exist on this object.";
    NoSuchBucket, "NoSuchBucket", NOT_FOUND, "The specified bucket does not exist";
    NoSuchBucketPolicy, "NoSuchBucketPolicy", NOT_FOUND, "The bucket policy does not exist";
    NoSuchConfiguration, "NoSuchConfiguration", NOT_FOUND, "The specified configuration does not exist.";
    NoSuchCorsConfiguration, "NoSuchCORSConfiguration", NOT_FOUND, "The CORS configuration does not exist";
    NoSuchKey, "NoSuchKey", NOT_FOUND, "The specified key does not exist.";
    NoSuchLifecycleConfiguration, "NoSuchLifecycleConfiguration", NOT_FOUND, "The lifecycle configuration does not exist";
    NoSuchObjectLockConfiguration, "NoSuchObjectLockConfiguration", NOT_FOUND, "The specified object does not have a ObjectLock configuration";
    NoSuchPart, "NoSuchPart", NOT_FOUND, "The specified part does not exist. The part may not have been uploaded, or the part number may exceed the number of parts of the completed object.";
    NoSuchPublicAccessBlockConfiguration, "NoSuchPublicAccessBlockConfiguration", NOT_FOUND, "The public access block configuration was not found";
    NoSuchTagSet, "NoSuchTagSet", NOT_FOUND, "The TagSet does not exist";
    NoSuchUpload, "NoSuchUpload", NOT_FOUND, "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.";
    NoSuchVersion, "NoSuchVersion", NOT_FOUND, "The specified version does not exist.";
    NoSuchWebsiteConfiguration, "NoSuchWebsiteConfiguration", NOT_FOUND, "The specified bucket does not have a website configuration";
    NotImplemented, "NotImplemented", NOT_IMPLEMENTED, "A header or query you provided implies functionality that is not implemented";
    NotModified, "NotModified", NOT_MODIFIED, "Not Modified";
    ObjectLockConfigurationNotFound, "ObjectLockConfigurationNotFoundError", NOT_FOUND, "Object Lock configuration does not exist for this bucket";
    OperationAborted, "OperationAborted", CONFLICT, "A conflicting conditional operation is currently in progress against this resource. Please try again.";
    OwnershipControlsNotFound, "OwnershipControlsNotFoundError", NOT_FOUND, "The bucket ownership controls were not found";
    PreconditionFailed, "PreconditionFailed", PRECONDITION_FAILED, "At least one of the pre-conditions you specified did not hold";
    ReplicationConfigurationNotFound, "ReplicationConfigurationNotFoundError", NOT_FOUND, "The replication configuration was not found";
    RequestHeaderSectionTooLarge, "RequestHeaderSectionTooLarge", BAD_REQUEST, "Your request header and query parameters exceed the maximum allowed size.";
    RequestTimeTooSkewed, "RequestTimeTooSkewed", FORBIDDEN, "The difference between the request time and the current time is too large.";
    RequestTimeout, "RequestTimeout", BAD_REQUEST, "Your socket connection to the server was not read from or written to within the timeout period. Idle connections will be closed.";
    ServerSideEncryptionConfigurationNotFound, "ServerSideEncryptionConfigurationNotFoundError", NOT_FOUND, "The server side encryption configuration was not found";
    ServiceUnavailable, "ServiceUnavailable", SERVICE_UNAVAILABLE,
        "Please try again later: too few disks or nodes are available.";
    SignatureDoesNotMatch, "SignatureDoesNotMatch", FORBIDDEN, "The request signature we calculated does not match the signature you provided. Check your key and signing method.";
    SlowDown, "SlowDown", SERVICE_UNAVAILABLE, "Please reduce your request rate.";
    StorageFull, "XMinioStorageFull", INSUFFICIENT_STORAGE, "The storage has reached its capacity: delete objects or add disks.";
    TooManyBuckets, "TooManyBuckets", BAD_REQUEST, "You have attempted to create more buckets than allowed";
    TooManyConfigurations, "TooManyConfigurations", BAD_REQUEST, "The bucket already has 1,000 configurations of this kind.";
    TooManyParts, "TooManyParts", BAD_REQUEST, "You have attempted to add more parts than the maximum of 10000 that are allowed for this object. You can use the CopyObject operation to copy this object to another and then add more data to the newly copied object.";
    UnexpectedContent, "UnexpectedContent", BAD_REQUEST, "This request does not support content";
    UnresolvableGrantByEmailAddress, "UnresolvableGrantByEmailAddress", BAD_REQUEST, "The e-mail address you provided does not match any account on record.";
    UnsupportedMediaType, "UnsupportedMediaType", UNSUPPORTED_MEDIA_TYPE, "The annotation payload is not valid UTF-8 encoded text.";
    XAmzContentSha256Mismatch, "XAmzContentSHA256Mismatch", BAD_REQUEST, "The provided 'x-amz-content-sha256' header does not match what was computed.";

    // The S3 Select codes, from "List of SELECT Object Content Error Codes" in the Amazon S3 API reference, "Error
    // responses".
    AmbiguousFieldName, "AmbiguousFieldName", BAD_REQUEST, "A name matches several fields.";
    CastFailed, "CastFailed", BAD_REQUEST, "A value cannot be converted to the requested type.";
    CsvParsingError, "CSVParsingError", BAD_REQUEST, "The object is not valid CSV.";
    EvaluatorInvalidArguments, "EvaluatorInvalidArguments", BAD_REQUEST, "A function argument is not valid.";
    EvaluatorInvalidTimestampFormatPattern, "EvaluatorInvalidTimestampFormatPattern", BAD_REQUEST,
        "The TO_STRING pattern has an unknown letter or an unclosed quote.";
    ExpressionTooLong, "ExpressionTooLong", BAD_REQUEST, "The SQL expression is longer than 256 KB.";
    IncorrectSqlFunctionArgumentType, "IncorrectSqlFunctionArgumentType", BAD_REQUEST, "A function that takes a string was given another type. Use CAST.";
    IntegerOverflow, "IntegerOverflow", BAD_REQUEST, "A number does not fit its type.";
    InvalidColumnIndex, "InvalidColumnIndex", BAD_REQUEST, "Column positions start at _1.";
    InvalidCompressionFormat, "InvalidCompressionFormat", BAD_REQUEST, "CompressionType must be NONE, GZIP or BZIP2.";
    InvalidExpressionType, "InvalidExpressionType", BAD_REQUEST, "ExpressionType must be SQL.";
    InvalidFileHeaderInfo, "InvalidFileHeaderInfo", BAD_REQUEST, "FileHeaderInfo must be NONE, USE or IGNORE.";
    InvalidJsonType, "InvalidJsonType", BAD_REQUEST, "The JSON Type must be DOCUMENT or LINES.";
    InvalidQuoteFields, "InvalidQuoteFields", BAD_REQUEST, "QuoteFields must be ALWAYS or ASNEEDED.";
    InvalidRequestParameter, "InvalidRequestParameter", BAD_REQUEST, "A parameter of the request is not valid.";
    InvalidTableAlias, "InvalidTableAlias", BAD_REQUEST,
        "A CSV column reference must be NAME or ALIAS.NAME, with the alias from the FROM clause.";
    InvalidTextEncoding, "InvalidTextEncoding", BAD_REQUEST, "Only UTF-8 is supported.";
    JsonParsingError, "JSONParsingError", BAD_REQUEST, "The object is not valid JSON.";
    LexerInvalidLiteral, "LexerInvalidLiteral", BAD_REQUEST, "A literal is not valid.";
    LikeInvalidInputs, "LikeInvalidInputs", BAD_REQUEST,
        "The LIKE escape must be one character, and must precede %, _ or itself.";
    MissingHeaders, "MissingHeaders", BAD_REQUEST, "The query references a column that does not exist.";
    MissingRequiredParameter, "MissingRequiredParameter", BAD_REQUEST, "A required parameter is missing.";
    ObjectSerializationConflict, "ObjectSerializationConflict", BAD_REQUEST, "InputSerialization and OutputSerialization each take one format.";
    OverMaxRecordSize, "OverMaxRecordSize", BAD_REQUEST, "A record of the input or the result is longer than 1 MB.";
    ParquetParsingError, "ParquetParsingError", BAD_REQUEST, "The object is not valid Parquet.";
    ParquetUnsupportedCompressionCodec, "ParquetUnsupportedCompressionCodec", BAD_REQUEST,
        "Parquet columns must be uncompressed or use SNAPPY, GZIP, ZSTD or LZ4_RAW.";
    ParseAsteriskIsNotAloneInSelectList, "ParseAsteriskIsNotAloneInSelectList", BAD_REQUEST,
        "* must be the only item in the SELECT list.";
    ParseExpectedDatePart, "ParseExpectedDatePart", BAD_REQUEST, "A date part is expected.";
    ParseExpectedExpression, "ParseExpectedExpression", BAD_REQUEST, "An expression is expected.";
    ParseExpectedNumber, "ParseExpectedNumber", BAD_REQUEST, "A number is expected.";
    ParseExpectedTypeName, "ParseExpectedTypeName", BAD_REQUEST, "A type is expected.";
    ParseInvalidPathComponent, "ParseInvalidPathComponent", BAD_REQUEST, "A path is not valid.";
    ParseSelectMissingFrom, "ParseSelectMissingFrom", BAD_REQUEST, "FROM is missing.";
    ParseUnexpectedToken, "ParseUnexpectedToken", BAD_REQUEST, "The SQL expression has an unexpected token.";
    TruncatedInput, "TruncatedInput", BAD_REQUEST,
        "The object cannot be decompressed. Check that it is complete and that CompressionType is correct.";
    UnsupportedFunction, "UnsupportedFunction", BAD_REQUEST, "The function is not supported.";
    UnsupportedRangeHeader, "UnsupportedRangeHeader", BAD_REQUEST, "The Range header is not supported. Use ScanRange.";
    UnsupportedScanRangeInput, "UnsupportedScanRangeInput", BAD_REQUEST,
        "ScanRange requires Parquet, uncompressed JSON LINES, or uncompressed CSV without quoted record delimiters.";
    UnsupportedSqlStructure, "UnsupportedSqlStructure", BAD_REQUEST, "The SQL expression is nested too deeply.";
    UnsupportedSyntax, "UnsupportedSyntax", BAD_REQUEST, "The SQL expression has syntax that is not supported.";
}
