//! Serves the page's files from the program itself. They tell nothing about a cluster.

use axum::http::header::CONTENT_TYPE;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};

/// Lists files of `page/` as rows of path, media type and content.
macro_rules! files {
    ($($media:literal: $($name:literal)+;)+) => {
        &[$($((concat!("/", $name), $media, include_str!(concat!("../page/", $name))),)+)+]
    };
}

static FILES: &[(&str, &str, &str)] = files! {
    "text/html; charset=utf-8": "index.html";
    "image/svg+xml": "icon.svg";
    "text/css; charset=utf-8": "style.css" "pictures.css" "vendor/uPlot.min.css";
    "text/javascript; charset=utf-8":
        "actions.js" "api.js" "app.js" "bucket.js" "chain.js" "chart.js" "cluster.js" "format.js"
        "groups.js" "libraries.js" "login.js" "parts.js" "record.js" "records.js" "roll.js"
        "topic.js" "topics.js"
        "vendor/hooks.umd.js" "vendor/htm.umd.js" "vendor/preact.umd.js" "vendor/uPlot.iife.min.js";
};

pub async fn file(uri: Uri) -> Response {
    let path = match uri.path() {
        "/" => "/index.html",
        path => path,
    };
    match FILES.iter().find(|file| file.0 == path) {
        Some(&(_, media, content)) => ([(CONTENT_TYPE, media)], content).into_response(),
        None => (StatusCode::NOT_FOUND, "the console has no such file").into_response(),
    }
}

#[test]
fn the_program_contains_every_module_that_the_page_imports() {
    let imports = Vec::from_iter(FILES.iter().flat_map(|it| it.2.split(" from '.").skip(1)));
    assert!(!imports.is_empty());
    for rest in imports {
        let (path, _) = rest.split_once('\'').expect("a closing quote");
        assert!(FILES.iter().any(|file| file.0 == path), "{path}");
    }
}
