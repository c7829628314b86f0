//! The cloud stores against bad settings, and against a server that misbehaves.

use crate::conformance::{MIB, content, drop_a_put, failures, list, pieces};
use crate::server::{response, run_child, serve};
use crate::{child, open, until};
use segd_bucket::StoreError;

const CLOUDS: [&str; 3] = ["s3://b/p", "gs://b/p", "az://b/p"];

/// Checks that all calls fail with a short line that has these words.
async fn all_fail(url: &str, words: &str) {
    for reason in failures(&*open(url), "a").await {
        println!("{url}: {reason}");
        assert!(reason.contains(words), "it lacks {words:?}");
        assert!(reason.len() <= 300 && !reason.contains('\n'));
    }
}

#[tokio::test]
async fn an_error_has_the_code_and_nothing_that_the_server_repeats() {
    if child::case().is_none() {
        return run_child("", &[]);
    }
    serve(|head| {
        assert!(head.contains(child::SECRET));
        let body = format!("<Error><Code>Denied</Code><Message>{head}</Message></Error>");
        // Nobody can allocate this length.
        let head = "HTTP/1.1 403 X\r\ncontent-length: 1000000000000000\r\n\r\n";
        format!("{head}{body}{}", " ".repeat(MIB))
    });
    for url in CLOUDS {
        all_fail(url, "answered 403 Forbidden Denied; check ").await;
    }
}

#[tokio::test]
async fn a_failing_server_gets_each_request_three_times() {
    if child::case().is_none() {
        return run_child("", &[]);
    }
    let requests = serve(|head| response(503, "", head));
    all_fail("s3://b", "answered 503").await;
    assert_eq!(requests.count(""), 4 * 3);
}

#[tokio::test]
async fn bad_settings_fail_each_call_with_a_remedy() {
    if let Some(case) = child::case() {
        serve(|_| response(404, "", ""));
        let (url, words) = case.split_once(' ').unwrap();
        return all_fail(url, words).await;
    }
    let away = "http://127.0.0.1:1";
    let key = r#"{"private_key": "hunter2"}"#;
    run_child("s3://b Connection refused", &[("AWS_ENDPOINT_URL", away)]);
    run_child(
        "az://b Connection refused",
        &[("AZURE_STORAGE_ENDPOINT", away)],
    );
    run_child("s3://b SSL_CERT_FILE", &[("AWS_ALLOW_HTTP", "")]);
    run_child("s3://b $AWS_ALLOW_HTTP", &[("AWS_ALLOW_HTTP", "perhaps")]);
    run_child(
        "s3://b no plain address",
        &[("AWS_ENDPOINT_URL", "minio:9000")],
    );
    run_child(
        "s3://b no plain address",
        &[("AWS_ENDPOINT", "http://a:hunter2@b")],
    );
    run_child("s3://b AWS_*", &[("AWS_ENDPOINT_URL", "http://[")]);
    run_child("s3://b AWS_*", &[("AWS_ACCESS_KEY_ID", "a\nhunter2")]);
    run_child("s3://b AWS_*", &[("AWS_SESSION_TOKEN", "a\nhunter2")]);
    run_child("s3://b AWS_*", &[("AWS_REGION", "a\nb")]);
    run_child("s3://b SecretAccessKey", &[("AWS_SECRET_ACCESS_KEY", "")]);
    let no_keys = [("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", "")];
    run_child("s3://b segd has no credentials", &no_keys);
    run_child("gs://b GOOGLE_*", &[("GOOGLE_BEARER_TOKEN", "a\nhunter2")]);
    run_child("gs://b GOOGLE_*", &[("GOOGLE_SERVICE_ACCOUNT_KEY", key)]);
    run_child(
        "gs://b $GOOGLE_SERVICE_ACCOUNT",
        &[("GOOGLE_SERVICE_ACCOUNT", key)],
    );
    run_child("az://b AZURE_*", &[("AZURE_STORAGE_TOKEN", "a\nhunter2")]);
    run_child(
        "az://b AZURE_*",
        &[("AZURE_STORAGE_ACCOUNT_KEY", "!hunter2")],
    );
}

#[tokio::test]
async fn a_get_takes_exactly_the_announced_bytes() {
    if child::case().is_none() {
        return run_child("", &[]);
    }
    serve(|head| {
        let range = "content-range: bytes 0-3/10\r\n";
        match head.split(' ').nth(1).unwrap() {
            "/b/good" => response(206, range, "0123"),
            "/b/short" => response(206, range, "012"),
            "/b/long" => response(206, range, "01234"),
            "/b/elsewhere" => response(206, "content-range: bytes 1-4/10\r\n", "1234"),
            _ => response(200, "", "0123456789"),
        }
    });
    let store = open("s3://b");
    assert_eq!(store.get("good", 0..4).await.unwrap(), "0123");
    for name in ["short", "long", "elsewhere", "whole"] {
        let outcome = store.get(name, 0..4).await;
        assert!(matches!(outcome, Err(StoreError::Failed(_))), "{name}");
    }
}

#[tokio::test]
async fn the_get_of_a_stranger_has_no_credentials() {
    if child::case().is_none() {
        return run_child("", &[]);
    }
    serve(|head| {
        if head.contains(child::SECRET) || !head.contains("open HTTP") {
            return response(403, "", "");
        }
        let headers = "content-range: bytes 0-0/9\r\nlast-modified: 1 Jan 2026 00:00:00 GMT\r\n";
        response(206, headers, "0")
    });
    for store in CLOUDS.map(open) {
        assert!(store.is_public("open").await);
        assert!(!store.is_public("closed").await);
    }
}

#[tokio::test]
async fn a_listing_skips_foreign_keys() {
    if child::case().is_none() {
        return run_child("", &[]);
    }
    serve(|head| {
        let keys = [
            "/x", "one", "../x", "marker/", "&#x1;", "\t", "x.txt", "two", "x//y",
        ];
        let page = if head.contains("comp=list") {
            let blobs = keys.map(|key| {
                format!(
                    "<Blob><Name>p/a/{key}</Name><Properties><Content-Length>7</Content-Length>\
                     <Last-Modified>Thu, 01 Jan 2026 00:00:00 GMT</Last-Modified>\
                     <Content-Type>x</Content-Type></Properties></Blob>"
                )
            });
            format!("<Blobs>{}</Blobs>", blobs.concat())
        } else {
            String::from_iter(keys.map(|key| {
                format!(
                    "<Contents><Key>p/a/{key}</Key><Size>7</Size>\
                     <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                )
            }))
        };
        response(200, "", &format!("<Result>{page}</Result>"))
    });
    let ours = ["a/one", "a/two"].map(|name| (name.to_owned(), 7));
    for store in CLOUDS.map(open) {
        assert_eq!(list(&*store, "a/").await.unwrap(), ours);
    }
}

#[tokio::test]
async fn an_upload_is_aborted_if_it_fails_or_is_dropped() {
    if child::case().is_none() {
        return run_child("", &[]);
    }
    let requests = serve(|head| {
        let fails = ["PUT /b/part?partNumber=2", "POST /b/end?uploadId"];
        if fails.iter().any(|start| head.starts_with(start)) {
            return response(400, "", "");
        }
        response(200, "", "<Result><UploadId>7</UploadId></Result>")
    });
    let store = open("s3://b");
    let large = content(8 * MIB + 1);
    store.put("small", pieces(&large.slice(1..))).await.unwrap();
    assert_eq!(requests.count(""), 1);

    store.put("part", pieces(&large)).await.unwrap_err();
    store.put("end", pieces(&large)).await.unwrap_err();
    drop_a_put(&*store, "dropped", &large, async {}).await;
    for name in ["part", "end", "dropped"] {
        let abort = format!("DELETE /b/{name}?uploadId=7");
        until(&abort, || requests.count(&abort) == 1).await;
    }
    assert_eq!(requests.count("POST /b/part?uploadId"), 0);
}
