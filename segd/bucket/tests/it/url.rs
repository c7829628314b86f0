//! Which URLs are valid, and what the errors say.

use segd_bucket::BucketUrl;

fn shown(url: &str) -> String {
    let parsed: BucketUrl = url.parse().unwrap();
    assert_eq!(parsed.to_string().parse(), Ok(parsed.clone()));
    parsed.open().unwrap();
    parsed.to_string()
}

fn error(url: &str) -> String {
    url.parse::<BucketUrl>().unwrap_err()
}

#[test]
fn a_folder_is_absolute() {
    assert_eq!(shown("file:///mnt/a b@c//d/"), "file:///mnt/a b@c/d");
    for bad in [
        "",
        "/mnt",
        "file://",
        "file://mnt",
        "file:///a/../b",
        "https://a/b",
    ] {
        assert!(
            error(bad).contains("write file:///absolute/folder"),
            "{bad}"
        );
    }
}

#[test]
fn credentials_are_refused_and_not_repeated() {
    for url in [
        "s3://id:hunter2@bucket",
        "s3://id:a/hunter2@bucket",
        "az://container?sig=hunter2",
        "gs://bucket#hunter2",
        "file://me:hunter2@host/a",
        "id:hunter2@bucket",
    ] {
        let error = error(url);
        assert!(
            error.contains("environment") && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[cfg(feature = "cloud")]
#[test]
fn a_cloud_has_a_bucket_and_may_have_a_prefix() {
    for url in ["s3://my.bucket", "gs://b_1/one", "az://c/one/two-2"] {
        assert_eq!(shown(url), url);
        assert_eq!(shown(&format!("{url}/")), url);
    }
    for bad in ["s3://", "s3:///a", "s3://b//a", "s3://b/..", "s3://b/a b"] {
        assert!(error(bad).contains("write s3://bucket[/prefix]"), "{bad}");
    }
    assert!(error("s3://minio:9000/b").contains("AWS_ENDPOINT_URL"));
}
