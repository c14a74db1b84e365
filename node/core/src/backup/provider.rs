//! The [`Store`] for S3, Google Cloud Storage, Azure Blob Storage and local directories.

mod client;
mod failure;
#[cfg(test)]
mod tests;
mod validation;

use std::ffi::OsString;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _};
use parking_lot::Mutex;

use super::BackupError;
use super::settings::{BucketSettings, Cloud, Values};
use super::store::{Listed, Page, Store, StoreError};

/// Deadline of one request, including the transfer of its body.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// No writer creates a larger object.
const OBJECT_MAX_BYTES: u64 = 1 << 30;

/// Reads and validates the settings, and creates a client. Sends no request.
pub(super) fn connect(settings: &BucketSettings) -> Result<Arc<dyn Store>, BackupError> {
    Ok(Arc::new(Provider::new(settings, std::env::vars_os())?))
}

trait CloudStore: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> CloudStore for T {}

enum Client {
    Cloud(Cloud, Box<dyn CloudStore>),
    Directory(LocalFileSystem),
}

struct Provider {
    client: Client,
    /// Empty, or ends with a slash.
    prefix: String,
    values: Values,
}

impl Provider {
    fn new(
        settings: &BucketSettings,
        environment: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Result<Self, BackupError> {
        let location = settings.location()?;
        let Some(cloud) = location.cloud else {
            let client = Client::Directory(LocalFileSystem::new().with_fsync(true));
            return Ok(Self { client, prefix: location.prefix, values: Values::default() });
        };

        let values = settings.read(cloud, environment)?;
        warn_once(&values.unknown);
        let client = validation::check_values(&values)
            .and_then(|()| validation::check_credentials(cloud, &values, settings))
            .and_then(|()| client::create(cloud, &location.root, &values))
            .map_err(|message| BackupError::Settings(values.annotate(message)))?;
        Ok(Self { client: Client::Cloud(cloud, client), prefix: location.prefix, values })
    }

    fn objects(&self) -> &dyn ObjectStore {
        match &self.client {
            Client::Cloud(_, client) => client.as_ref(),
            Client::Directory(client) => client,
        }
    }

    fn path(&self, path: &str) -> object_store::Result<Path> {
        Ok(Path::parse(format!("{}{path}", self.prefix))?)
    }

    async fn attempt<T>(&self, request: impl Future<Output = object_store::Result<T>>) -> Result<T, StoreError> {
        // Validation does not see tokens from a file or an identity service, and the library may panic on odd input.
        let request = AssertUnwindSafe(request).catch_unwind();
        let outcome = match self.client {
            // The HTTP client has its own deadline, which a setting can change.
            Client::Cloud(..) => request.await,
            Client::Directory(_) => tokio::time::timeout(REQUEST_TIMEOUT, request)
                .await
                .map_err(|_| StoreError::Transient("the file system does not respond".to_owned()))?,
        };

        let panicked = "the client panicked; check the bucket's endpoint and the token of the cloud identity";
        let result = outcome.map_err(|_| StoreError::Rejected(panicked.to_owned()))?;
        result.map_err(|error| failure::classify(&error, &self.values))
    }

    async fn page(&self, prefix: &str, page_token: Option<String>) -> object_store::Result<Page> {
        let (found, next) = match &self.client {
            Client::Cloud(cloud, client) => {
                // The library's Azure client omits the object whose path equals the prefix.
                let may_omit =
                    *cloud == Cloud::Azure && page_token.is_none() && !prefix.is_empty() && !prefix.ends_with('/');
                // No `offset`: servers disagree on what `start-after` means for a directory.
                let options = PaginatedListOptions { delimiter: Some("/".into()), page_token, ..Default::default() };
                let prefix = format!("{}{prefix}", self.prefix);
                let mut page = client.list_paginated((!prefix.is_empty()).then_some(&prefix), options).await?;
                if may_omit {
                    match client.head(&Path::parse(&prefix)?).await {
                        Err(error) if failure::is_missing_object(&error) => {}
                        object => page.result.objects.push(object?),
                    }
                }
                let token = page.page_token.filter(|token| !token.is_empty());
                (page.result, token.map(|token| repair_token(&prefix, token)))
            }
            Client::Directory(client) => {
                let (directory, _) = prefix.rsplit_once('/').unwrap_or_default();
                (client.list_with_delimiter(Some(&self.path(directory)?)).await?, None)
            }
        };

        // This also drops the empty object with which some tools mark the listed directory.
        let relative = |path: &Path| {
            path.as_ref().strip_prefix(&self.prefix).filter(|path| path.starts_with(prefix)).map(str::to_owned)
        };
        let listed = |meta: &ObjectMeta| {
            let path = relative(&meta.location)?;
            Some(Listed { path, bytes: meta.size, written_seconds: meta.last_modified.timestamp() })
        };

        let directories = found.common_prefixes.iter().filter_map(relative).collect();
        Ok(Page { directories, objects: found.objects.iter().filter_map(listed).collect(), next })
    }
}

impl Store for Provider {
    fn put<'a>(&'a self, path: &'a str, content: Bytes) -> BoxFuture<'a, Result<(), StoreError>> {
        self.attempt(async move { self.objects().put(&self.path(path)?, content.into()).await.map(drop) }).boxed()
    }

    fn get<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<Option<Bytes>, StoreError>> {
        let head = self.attempt(async move {
            match self.objects().get(&self.path(path)?).await {
                Err(error) if failure::is_missing_object(&error) => Ok(None),
                object => object.map(Some),
            }
        });
        Box::pin(async move {
            let Some(object) = head.await? else { return Ok(None) };
            if object.meta.size > OBJECT_MAX_BYTES {
                return Err(StoreError::TooLarge(object.meta.size));
            }
            self.attempt(object.bytes()).await.map(Some)
        })
    }

    fn list<'a>(&'a self, prefix: &'a str, token: Option<String>) -> BoxFuture<'a, Result<Page, StoreError>> {
        self.attempt(self.page(prefix, token)).boxed()
    }
}

/// If a page for the prefix `a/01` ends with the directory `a/012/`, `SeaweedFS` 4.18 returns the token `a/01/012/`, and
/// then an empty last page. No correct token has this form, because a listing does not descend into directories.
fn repair_token(prefix: &str, token: String) -> String {
    let (directory, start) = prefix.rsplit_once('/').unwrap_or_default();
    match token.strip_prefix(&format!("{prefix}/")) {
        Some(name) if !start.is_empty() && name.starts_with(start) => format!("{directory}/{name}"),
        _ => token,
    }
}

/// The writer connects again after every failure, so only a change is logged.
fn warn_once(unknown: &[String]) {
    static LOGGED: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let logged = std::mem::replace(&mut *LOGGED.lock(), unknown.to_vec());
    if !unknown.is_empty() && logged != unknown {
        tracing::warn!(names = unknown.join(", "), "ignoring unknown bucket settings; check their spelling");
    }
}
