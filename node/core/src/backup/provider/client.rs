//! Creates the client for a cloud, and finds the setting that is at fault if `object_store` rejects one.

use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{Certificate, ClientOptions, RetryConfig};

use super::{CloudStore, REQUEST_TIMEOUT, validation};
use crate::backup::settings::{CA, Cloud, Values};

/// The builders accept any value for these settings, but fail without them.
const REQUIRED: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "azure_storage_account_name"];

pub(super) fn create(cloud: Cloud, root: &str, values: &Values) -> Result<Box<dyn CloudStore>, String> {
    bizra_tls::install_provider();
    // The URL `az://CONTAINER@ACCOUNT.blob.core.windows.net` and the emulator imply the account.
    let has_account = root.contains('@')
        || values.get("azure_storage_account_name").or(values.get("azure_storage_use_emulator")).is_some();
    if cloud == Cloud::Azure && !has_account {
        return Err(format!("no account for {root}; set AZURE_STORAGE_ACCOUNT_NAME in the environment or the Secret"));
    }

    build(cloud, root, values, &[]).map_err(|error| explain(cloud, root, values, &error))
}

/// The library's error does not name the setting and may quote a secret. Omitting a faulty setting changes that error.
fn explain(cloud: Cloud, root: &str, values: &Values, error: &str) -> String {
    let mut omitted = Vec::new();
    // In reverse order, the keys for encryption are omitted before the setting that enables it.
    for (key, setting) in values.known.iter().rev().filter(|(key, _)| !REQUIRED.contains(&key.as_str())) {
        omitted.push(key.as_str());
        if build(cloud, root, values, &omitted).err().as_deref() != Some(error) {
            return format!("{} is invalid; expected {}", setting.name, expected(key, error));
        }
    }
    format!("cannot use {root}: {error}")
}

fn expected(key: &str, error: &str) -> &'static str {
    match key {
        _ if error.ends_with("as boolean") => "true or false",
        _ if error.ends_with("as Duration") => "a duration such as 30s",
        _ if error.ends_with("as usize") => "a number",
        CA | "proxy_ca_certificate" => "PEM certificates",
        "aws_server_side_encryption" => "AES256, aws:kms, aws:kms:dsse, or sse-c with AWS_SSE_CUSTOMER_KEY_BASE64",
        "aws_sse_customer_key_base64" | "azure_storage_account_key" | "azure_storage_encryption_key" => {
            "a key in Base64"
        }
        "azure_storage_sas_key" => "a query string such as sv=...&sig=...",
        "google_service_account_key" => "the JSON key of a service account, without GOOGLE_SERVICE_ACCOUNT",
        "google_application_credentials" | "google_service_account" => {
            "the path of a readable file with the JSON key of a service account"
        }
        _ => "a value that the object_store library documents for it",
    }
}

fn build(cloud: Cloud, root: &str, values: &Values, omitted: &[&str]) -> Result<Box<dyn CloudStore>, String> {
    let is_plain = validation::endpoint(values).is_some_and(|url| url.starts_with("http://"));
    let mut options = ClientOptions::new().with_timeout(REQUEST_TIMEOUT).with_allow_http(is_plain);
    if let Some(pem) = values.get(CA).filter(|_| !omitted.contains(&CA)) {
        let certificates = Certificate::from_pem_bundle(pem.as_bytes()).ok().filter(|found| !found.is_empty());
        options = certificates.ok_or("no certificate")?.into_iter().fold(options, ClientOptions::with_root_certificate);
    }

    let settings = values.known.iter().filter(|(key, _)| *key != CA && !omitted.contains(&key.as_str()));
    let settings = settings.map(|(key, setting)| {
        // AKS injects this URL with a trailing slash, and the library appends another.
        let value =
            if key == "azure_storage_authority_host" { setting.value.trim_end_matches('/') } else { &setting.value };
        (setting.name.to_ascii_lowercase(), value)
    });

    // The three builders have the same methods, but no common trait.
    macro_rules! finish {
        ($builder:expr) => {{
            let no_retries = RetryConfig { max_retries: 0, ..RetryConfig::default() };
            let builder = $builder.with_url(root).with_retry(no_retries).with_client_options(options);
            let mut settings = settings;
            let builder = settings
                .try_fold(builder, |builder, (name, value)| name.parse().map(|key| builder.with_config(key, value)));
            builder.and_then(|builder| builder.build()).map(|store| Box::new(store) as Box<dyn CloudStore>)
        }};
    }

    let built = match cloud {
        // A bucket with object lock rejects uploads without a checksum.
        Cloud::Aws => finish!(AmazonS3Builder::new().with_checksum_algorithm(Checksum::SHA256)),
        Cloud::Google => finish!(GoogleCloudStorageBuilder::new()),
        Cloud::Azure => finish!(MicrosoftAzureBuilder::new()),
    };
    built.map_err(|error| bizra_proto::transport::root_cause(&error))
}
