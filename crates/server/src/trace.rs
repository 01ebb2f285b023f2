//! Exposes the request trace of the S3 frontend to the admin API.

use std::sync::Arc;

use admin::{TraceReader, TraceWait};
use admin_wire::query::TraceQuery;
use admin_wire::trace::{Trace, TracedRequest};
use futures_util::FutureExt;
use s3::RequestTrace;

/// Returns a reader for `trace`, the request trace of `node`.
pub(crate) fn reader(node: u64, trace: Arc<RequestTrace>) -> TraceReader {
    Arc::new(move |query, wait| {
        let trace = trace.clone();
        async move {
            let TraceQuery { after, errors, bucket, slower } = query;
            let wanted = |request: &s3::TracedRequest| {
                let is_served = request.status.is_some_and(|status| status < 400) && request.error_code.is_none();
                !(errors && is_served)
                    && (bucket.is_none() || bucket == request.bucket)
                    && u128::from(slower) <= request.elapsed.as_millis()
            };
            let page = match wait {
                TraceWait::FirstRequest => trace.read(after, wanted).await,
                TraceWait::Never => trace.read_now(after, wanted),
            };
            let requests = page.requests.iter().map(|request| described(request)).collect();
            Trace { node, next: page.next, missed: page.missed, requests }
        }
        .boxed()
    })
}

fn described(request: &s3::TracedRequest) -> TracedRequest {
    let s3::TracedRequest { id, ended, operation, method, bucket, key, status, error_code, .. } = request.clone();
    TracedRequest {
        id,
        ended: ended.0,
        operation: operation.to_owned(),
        method,
        bucket,
        key,
        status,
        error_code: error_code.map(str::to_owned),
        received: request.received,
        sent: request.sent,
        milliseconds: request.elapsed.as_secs_f64() * 1e3,
        remote: request.remote.clone(),
        access_key: request.access_key.clone(),
    }
}
