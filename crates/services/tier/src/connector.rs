//! [`S3Connector`]: creates the S3 clients for tiers.

use std::sync::Arc;

use env::Env;
use https::{Proxies, Reach};
use s3_client::{Endpoint, Service};
use store::Store;
use store::tier::{TierAddress, TierBucket, TierConnector, TierFuture, TierRequest};

use crate::remote::{RemoteBucket, failure};

/// The region with which requests are signed if the operator has given none.
const DEFAULT_REGION: &str = "us-east-1";

/// Opens the buckets of any S3 service as tiers.
pub struct S3Connector {
    pub(crate) env: Env,
    pub(crate) authorities: Arc<[u8]>,
    pub(crate) proxies: Proxies,
}

impl S3Connector {
    /// Registers a connector for the tiers of `store`. `authorities` contains CA certificates (PEM) that are trusted in
    /// addition to those of the system.
    pub fn install(env: &Env, store: &Store, authorities: &[u8], proxies: Proxies) {
        store.tiers().set_connector(Arc::new(Self { env: env.clone(), authorities: authorities.into(), proxies }));
    }
}

impl TierConnector for S3Connector {
    fn connect<'a>(
        &'a self,
        address: &'a TierAddress,
        request: &'a TierRequest,
    ) -> TierFuture<'a, Arc<dyn TierBucket>> {
        let (url, request, authorities) = (address.endpoint.clone(), request.clone(), self.authorities.clone());
        Box::pin(async move {
            // The endpoint is created off the reactor, because it reads the system's certificates from files.
            let endpoint = self.env.blocking(move || {
                let region = request.region.as_deref().unwrap_or(DEFAULT_REGION);
                let endpoint = Endpoint::new(&url, region, &request.access_key, &request.secret_key)?;
                if authorities.is_empty() { Ok(endpoint) } else { endpoint.trust(&authorities) }
            });
            let endpoint =
                endpoint.await.map_err(failure)?.through(&self.proxies).within(Reach::Private).following_its_clock();
            let (service, clock) = (Service::new(&self.env, endpoint), self.env.clock.clone());
            Ok(Arc::new(RemoteBucket { service, clock, name: address.bucket.clone() }) as Arc<dyn TierBucket>)
        })
    }
}
