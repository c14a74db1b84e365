//! Access to a prefix of an object store. Every request has a deadline, and every response has a size limit.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bizra_proto::text;
use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{Certificate, ClientOptions, ObjectMeta, ObjectStore, ObjectStoreExt as _, RetryConfig};

use super::BackupError;

/// Deadline of one request, including the transfer of its body.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// Repetitions of a request that failed for a transient reason.
const RETRIES: usize = 3;
/// No writer creates a larger object.
const OBJECT_MAX_BYTES: u64 = 1 << 30;
/// Length to which the error page of a server is cut.
const CAUSE_MAX_CHARS: usize = 600;

/// The setting with PEM certificates of private CAs.
const CA: &str = "ca.crt";

/// Where a bucket is and how to authenticate.
#[derive(Clone, Debug, Default)]
pub struct BucketSettings {
    /// `s3://`, `gs://` or `az://` followed by the bucket and an optional prefix, or `file://` and a directory.
    pub url: String,
    /// A directory in which each file is a setting, as in a mounted Secret. They override the environment.
    pub directory: Option<PathBuf>,
    /// Whether the cloud's metadata service or a workload identity may supply the credentials.
    pub uses_identity: bool,
}

impl BucketSettings {
    /// The settings whose names begin with `provider`, and the CA, by lowercase name.
    fn read(&self, provider: &str) -> Result<BTreeMap<String, String>, BackupError> {
        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?.to_ascii_lowercase(), value.into_string().ok()?))
        };
        let mut settings: BTreeMap<String, String> = std::env::vars_os().filter_map(text).collect();
        let is_wanted = |name: &str| name.starts_with(provider) || name == CA;
        if let Some(directory) = &self.directory {
            let failed = |error| BackupError::Settings(format!("cannot read {}: {error}", directory.display()));
            for entry in std::fs::read_dir(directory).map_err(failed)? {
                let entry = entry.map_err(failed)?;
                let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
                if is_wanted(&name) {
                    settings.insert(name, text::read(&entry.path()).map_err(failed)?.trim().to_owned());
                }
            }
        }
        settings.retain(|name, value| is_wanted(name) && !value.is_empty());
        Ok(settings)
    }

    /// Returns the settings of a provider. Without credentials, its client would query the metadata service.
    fn of_provider(&self, provider: &str, credentials: &[&str]) -> Result<BTreeMap<String, String>, BackupError> {
        let settings = self.read(provider)?;
        if self.uses_identity || credentials.iter().any(|name| settings.contains_key(&name.to_ascii_lowercase())) {
            return Ok(settings);
        }
        Err(BackupError::Settings(format!(
            "no credentials for {}; set {} in the environment or the Secret, or use a cloud identity \
             (--cloud-identity, or serviceAccountName on Kubernetes)",
            self.url,
            credentials.join(" or ")
        )))
    }
}

/// An object in a listing.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    /// Its path below the bucket's prefix.
    pub(super) path: String,
    pub(super) bytes: u64,
    /// When it was written, in seconds since the Unix epoch.
    pub(super) written_seconds: i64,
}

impl From<ObjectMeta> for Listed {
    fn from(meta: ObjectMeta) -> Self {
        Self { path: meta.location.into(), bytes: meta.size, written_seconds: meta.last_modified.timestamp() }
    }
}

/// The objects below a prefix. Cheap to clone.
#[derive(Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    url: String,
}

/// Builds the client of a cloud. The three builders have the same methods, but no common trait.
macro_rules! cloud {
    ($builder:expr, $url:expr, $settings:expr) => {{
        let retries = RetryConfig { max_retries: RETRIES, retry_timeout: REQUEST_TIMEOUT, ..RetryConfig::default() };
        let builder = $builder.with_url($url).with_retry(retries).with_client_options(client_options(&$settings)?);
        let known = $settings.into_iter().filter_map(|(name, value)| Some((name.parse().ok()?, value)));
        let builder = known.fold(builder, |builder, (name, value)| builder.with_config(name, value));
        builder.build().map(|store| Box::new(store) as Box<dyn ObjectStore>)
    }};
}

fn client_options(settings: &BTreeMap<String, String>) -> Result<ClientOptions, BackupError> {
    let is_plain = |(name, value): (&String, &String)| name.contains("endpoint") && value.starts_with("http://");
    let options = ClientOptions::new().with_timeout(REQUEST_TIMEOUT).with_allow_http(settings.iter().any(is_plain));
    let Some(pem) = settings.get(CA) else { return Ok(options) };
    let certificates = Certificate::from_pem_bundle(pem.as_bytes()).ok().filter(|found| !found.is_empty());
    let certificates = certificates.ok_or_else(|| BackupError::Settings(format!("{CA} holds no PEM certificate")))?;
    Ok(certificates.into_iter().fold(options, ClientOptions::with_root_certificate))
}

impl Bucket {
    /// Reads the credentials and creates a client. Sends no request.
    pub fn open(settings: &BucketSettings) -> Result<Self, BackupError> {
        // This fails only if the process already has a provider.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let url = settings.url.trim().trim_end_matches('/');
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let root = format!("{scheme}://{name}");
        let store = match scheme {
            "s3" => {
                let settings = settings.of_provider("aws_", &["AWS_ACCESS_KEY_ID"])?;
                // A bucket with object lock rejects uploads without a checksum.
                cloud!(AmazonS3Builder::new().with_checksum_algorithm(Checksum::SHA256), root, settings)
            }
            "gs" => {
                let credentials = ["GOOGLE_SERVICE_ACCOUNT_KEY", "GOOGLE_APPLICATION_CREDENTIALS"];
                let settings = settings.of_provider("google_", &credentials)?;
                cloud!(GoogleCloudStorageBuilder::new(), root, settings)
            }
            "az" => {
                let settings =
                    settings.of_provider("azure_", &["AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_SAS_KEY"])?;
                cloud!(MicrosoftAzureBuilder::new(), root, settings)
            }
            "file" if name.is_empty() => Ok(Box::new(LocalFileSystem::new().with_fsync(true)) as Box<dyn ObjectStore>),
            _ => {
                let expected = "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///DIRECTORY";
                return Err(BackupError::Settings(format!("{url:?} is not a bucket URL; expected {expected}")));
            }
        };
        let unusable = |error: &dyn std::fmt::Display| BackupError::Settings(format!("cannot use {url}: {error}"));
        let prefix = Path::parse(prefix).map_err(|error| unusable(&error))?;
        let store = PrefixStore::new(store.map_err(|error| unusable(&error))?, prefix);
        Ok(Self { store: Arc::new(store), url: url.to_owned() })
    }

    /// The URL of an object, for messages.
    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/{path}", self.url)
    }

    /// The error for an object that cannot be used.
    pub(super) fn invalid(&self, path: &str, what: impl std::fmt::Display) -> BackupError {
        BackupError::Object { url: self.url(path), what: what.to_string() }
    }

    fn failed(&self, action: &'static str, path: &str, error: &object_store::Error) -> BackupError {
        let (mut cause, root) = (error.to_string(), bizra_client::root_cause(error));
        if !cause.contains(&root) {
            cause = format!("{root} ({cause})");
        }
        BackupError::Request { action, url: self.url(path), cause: cause.chars().take(CAUSE_MAX_CHARS).collect() }
    }

    pub(super) async fn put(&self, path: &str, content: Bytes) -> Result<(), BackupError> {
        let written = self.store.put(&Path::from(path), content.into()).await;
        written.map(drop).map_err(|error| self.failed("write", path, &error))
    }

    pub(super) async fn get(&self, path: &str) -> Result<Bytes, BackupError> {
        let object = match self.store.get(&Path::from(path)).await {
            Err(object_store::Error::NotFound { .. }) => return Err(self.invalid(path, "is missing")),
            object => object.map_err(|error| self.failed("read", path, &error))?,
        };
        if object.meta.size > OBJECT_MAX_BYTES {
            return Err(self.invalid(path, format_args!("has {} bytes, too many for a backup", object.meta.size)));
        }
        object.bytes().await.map_err(|error| self.failed("read", path, &error))
    }

    /// The names of the directories in a directory, and its objects, both sorted.
    pub(super) async fn list(&self, directory: &str) -> Result<(Vec<String>, Vec<Listed>), BackupError> {
        let found = self.store.list_with_delimiter(Some(&Path::from(directory))).await;
        let found = found.map_err(|error| self.failed("list", directory, &error))?;
        let mut names: Vec<String> =
            found.common_prefixes.iter().filter_map(|path| Some(path.filename()?.to_owned())).collect();
        names.sort_unstable();
        Ok((names, sorted(found.objects)))
    }

    /// All objects below a directory whose paths sort after `after`, sorted.
    pub(super) async fn list_after(&self, directory: &str, after: &str) -> Result<Vec<Listed>, BackupError> {
        let found = self.store.list_with_offset(Some(&Path::from(directory)), &Path::from(after)).try_collect().await;
        Ok(sorted(found.map_err(|error| self.failed("list", directory, &error))?))
    }
}

fn sorted(objects: Vec<ObjectMeta>) -> Vec<Listed> {
    let mut objects: Vec<Listed> = objects.into_iter().map(Listed::from).collect();
    objects.sort_unstable_by(|left, right| left.path.cmp(&right.path));
    objects
}
