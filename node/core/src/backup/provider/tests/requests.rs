//! Requests to a directory, to a real S3 server, and to servers that fail as the clouds do.

use std::net::Ipv4Addr;

use axum::http::StatusCode;
use axum::routing::get;
use bizra_test_support::s3::{BUCKET, S3};
use futures::StreamExt as _;
use tokio::net::TcpListener;

use super::*;

/// The sorted entries of all pages, with a slash after each directory, and the number of pages.
async fn list(store: &Provider, prefix: &str) -> (Vec<String>, usize) {
    let (mut entries, mut token, mut pages) = (Vec::new(), None, 0);
    while pages == 0 || token.is_some() {
        let page = store.list(prefix, token).await.unwrap();
        entries.extend(page.directories.into_iter().map(|path| path + "/"));
        entries.extend(page.objects.into_iter().map(|object| object.path));
        (token, pages) = (page.next, pages + 1);
    }
    entries.sort();
    (entries, pages)
}

async fn check_contract(store: &Provider) {
    assert_eq!(list(store, "").await.0, Vec::<String>::new());
    for path in ["a/0010/x", "a/0011/x", "a/0012.b", "a/0020/x", "a/0021.b", "ab/x", "top"] {
        store.put(path, path.into()).await.unwrap();
    }
    assert_eq!(store.get("a/0012.b").await.unwrap().unwrap(), "a/0012.b");
    assert_eq!(store.get("a/0013.b").await.unwrap(), None);
    assert_eq!(list(store, "").await.0, ["a/", "ab/", "top"]);
    assert_eq!(list(store, "a/").await.0, ["a/0010/", "a/0011/", "a/0012.b", "a/0020/", "a/0021.b"]);
    assert_eq!(list(store, "a/001").await.0, ["a/0010/", "a/0011/", "a/0012.b"]);
    assert_eq!(list(store, "a/0010").await.0, ["a/0010/"]);
    assert_eq!(list(store, "a/0012.b").await.0, ["a/0012.b"]);
    assert!(list(store, "a/003").await.0.is_empty() && list(store, "none/0").await.0.is_empty());
    assert_eq!(store.list("ab/", None).await.unwrap().objects[0].bytes, 4);
}

/// The errors of the three kinds of request.
async fn failures(store: &Provider) -> [String; 3] {
    let errors =
        [store.put("a", "a".into()).await.err(), store.get("a").await.err(), store.list("a/", None).await.err()];
    errors.map(|error| format!("{:?}", error.unwrap()))
}

#[tokio::test]
async fn a_directory_lists_by_prefix_and_limits_the_size() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(&at(&format!("file://{}/a b/", directory.path().display())), &[]).unwrap();
    check_contract(&store).await;
    std::fs::File::create(directory.path().join("a b/sparse")).unwrap().set_len(OBJECT_MAX_BYTES + 1).unwrap();
    assert!(matches!(store.get("sparse").await, Err(StoreError::TooLarge(_))));
}

#[tokio::test]
#[ignore = "needs an S3 server; make test-all runs it"]
async fn an_s3_server_lists_by_prefix_in_pages_and_explains_rejections() {
    let server = S3::start_at(Ipv4Addr::LOCALHOST);
    let client = |url: &str, secret| {
        let directory = Some(server.write_settings("writer", secret));
        open(&BucketSettings { directory, ..at(url) }, &[]).unwrap()
    };
    let store = client(&format!("{BUCKET}/some/prefix"), "writer");
    check_contract(&store).await;
    assert_eq!(list(&client(BUCKET, "writer"), "").await.0, ["probe", "some/"]);
    for (directory, suffix, object) in [("objects", ".b", ""), ("directories", "/", "x")] {
        let entries: Vec<String> = (9_998..11_005).map(|number| format!("{directory}/{number:06}{suffix}")).collect();
        let put = async |entry| store.put(&format!("{entry}{object}"), Bytes::new()).await.unwrap();
        futures::stream::iter(&entries).for_each_concurrent(8, put).await;
        assert_eq!(list(&store, &format!("{directory}/")).await, (entries.clone(), 2));
        assert_eq!(list(&store, &format!("{directory}/01")).await, (entries[2..].to_vec(), 2));
    }
    for error in failures(&client(BUCKET, "wrong")).await {
        assert!(error.starts_with("Rejected(\"HTTP 403 SignatureDoesNotMatch: "), "{error}");
    }
    let error = format!("{:?}", client("s3://missing", "writer").list("a/", None).await);
    assert!(error.starts_with("Err(Rejected(\"HTTP 404 NoSuchBucket: "), "{error}");
}

#[tokio::test]
async fn each_cloud_reports_the_servers_reason_after_one_request() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let state = Arc::new(Mutex::new((0, String::new(), 0)));
    let shared = Arc::clone(&state);
    let respond = move |_: Bytes| {
        let (status, body, requests) = &mut *shared.lock();
        *requests += 1;
        std::future::ready((StatusCode::from_u16(*status).unwrap(), body.clone()))
    };
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
    let stores = [
        open(&at("s3://b/p"), &[AWS, &[("AWS_ENDPOINT_URL", &url)]]).unwrap(),
        open(&at("gs://b/p"), &[GOOGLE, &[("GOOGLE_BASE_URL", &url)]]).unwrap(),
        open(&at("az://b/p"), &[AZURE, &[("AZURE_STORAGE_ENDPOINT", &url)]]).unwrap(),
    ];
    let xml = |code| format!("<Error><Code>{code}</Code><Message>No.\nRequestId:7</Message><HostId>7</HostId></Error>");
    let json = r#"{"error": "invalid_client", "error_description": "No. Trace ID: 7"}"#;
    for store in &stores {
        for (status, body, expected) in [
            (403, xml("AccessDenied"), r#"Rejected("HTTP 403 AccessDenied: No.")"#),
            (404, xml("NoSuchBucket"), r#"Rejected("HTTP 404 NoSuchBucket: No.")"#),
            (404, xml("ContainerNotFound"), r#"Rejected("HTTP 404 ContainerNotFound: No.")"#),
            (401, json.to_owned(), r#"Rejected("HTTP 401 invalid_client: No.")"#),
            (503, xml("SlowDown"), r#"Transient("HTTP 503 SlowDown: No.")"#),
            (400, xml("RequestTimeout"), r#"Transient("HTTP 400 RequestTimeout: No.")"#),
            (429, String::new(), r#"Transient("HTTP 429 Too Many Requests")"#),
            (502, "<html>7</html>".to_owned(), r#"Transient("HTTP 502 Bad Gateway")"#),
        ] {
            *state.lock() = (status, body, 0);
            assert_eq!(failures(store).await, [expected; 3]);
            assert_eq!(state.lock().2, 3, "the library retried");
        }
        *state.lock() = (404, xml("NoSuchKey"), 0);
        assert_eq!(store.get("a").await.unwrap(), None);
    }
    *state.lock() = (403, format!("wrong {SECRET}"), 0);
    assert_eq!(failures(&stores[0]).await, [r#"Rejected("HTTP 403 Forbidden: wrong AWS_SECRET_ACCESS_KEY")"#; 3]);
    let error = stores[0].get(&"a".repeat(1 << 16)).await.unwrap_err();
    assert!(matches!(&error, StoreError::Rejected(cause) if cause.contains("too long")), "{error}");
    let error = stores[0].attempt::<()>(async { unreachable!("a fault in the library") }).await.unwrap_err();
    assert!(matches!(&error, StoreError::Rejected(cause) if cause.contains("panicked")), "{error}");
}

#[tokio::test]
async fn azure_lists_the_object_whose_path_is_the_prefix() {
    const TIME: &str = "Thu, 01 Jul 2021 10:44:59 GMT";
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let listing = format!(
        "<EnumerationResults><Blobs><Blob><Name>p/name</Name><Properties><Last-Modified>{TIME}</Last-Modified>\
         <Content-Length>1</Content-Length><Content-Type/></Properties></Blob></Blobs></EnumerationResults>"
    );
    let object = ([("etag", "1"), ("last-modified", TIME)], "x");
    let router = axum::Router::new().route("/b", get(listing)).route("/b/p/name", get(object));
    tokio::spawn(axum::serve(listener, router).into_future());
    let store = open(&at("az://b/p"), &[AZURE, &[("AZURE_STORAGE_ENDPOINT", &url)]]).unwrap();
    for prefix in ["", "nam", "name"] {
        assert_eq!(list(&store, prefix).await.0, ["name"], "{prefix}");
    }
}

#[tokio::test]
async fn an_untrusted_certificate_is_rejected_and_a_closed_connection_is_transient() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let [own, other] = [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let key = own.signing_key.serialize_der().try_into().unwrap();
    let tls = bizra_tls::server(rustls::DEFAULT_VERSIONS)
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key);
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(tls.unwrap()));
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            drop(acceptor.accept(socket).await);
        }
    });
    for (ca, expected) in [(other, "Rejected(\"TLS failed: invalid peer certificate"), (own, "Transient(")] {
        let store = open(&at("s3://b"), &[AWS, &[("AWS_ENDPOINT_URL", &url), ("ca.crt", &ca.cert.pem())]]).unwrap();
        for error in failures(&store).await {
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
