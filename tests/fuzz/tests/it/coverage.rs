//! The fuzzer rarely guesses a path or a long token, so the corpus needs a valid example of each to start from.

use std::fs;

use axum::http::StatusCode;
use bizra_fuzz::rest;
use bizra_node::event_store::Cursor;

fn inputs(target: &str) -> Vec<Vec<u8>> {
    let corpus = fs::read_to_string(format!("corpus/{target}.hex")).unwrap();
    corpus.lines().map(|line| hex::decode(line).unwrap()).collect()
}

/// Whether a path fits a template such as `/v1/blocks/{height}`.
fn fits(path: &str, template: &str) -> bool {
    let segment_fits =
        |(actual, expected): (&str, &str)| actual == expected || (expected.starts_with('{') && !actual.is_empty());
    path.split('/').count() == template.split('/').count() && path.split('/').zip(template.split('/')).all(segment_fits)
}

/// Whether the input is a request to this route that the node does not reject as malformed.
fn is_valid_request(input: &[u8], method: &str, template: &str) -> bool {
    let Some(request) = rest::parse(input) else { return false };
    let is_for_route = request.method().as_str().eq_ignore_ascii_case(method) && fits(request.uri().path(), template);
    is_for_route && !matches!(rest::status(request), Some(StatusCode::BAD_REQUEST | StatusCode::METHOD_NOT_ALLOWED))
}

#[test]
fn every_route_of_the_openapi_document_has_a_valid_input() {
    let inputs = inputs("rest_request");
    let document = rest::document();
    let paths = document["paths"].as_object().unwrap();
    assert!(!paths.is_empty());

    let mut missing = Vec::new();
    for (template, operations) in paths {
        for method in operations.as_object().unwrap().keys() {
            if !inputs.iter().any(|input| is_valid_request(input, method, template)) {
                missing.push(format!("{} {template}", method.to_uppercase()));
            }
        }
    }
    assert!(missing.is_empty(), "use corpus.py to add a valid request to corpus/rest_request.hex for {missing:#?}");
}

#[test]
fn an_input_is_a_cursor_with_a_block_and_a_restart() {
    let cursors = inputs("event_record").into_iter().filter_map(|input| String::from_utf8(input).ok());
    let mut cursors = cursors.filter(|text| text.parse::<Cursor>().is_ok());
    // A dot separates the restarts in a lineage, which follows the block.
    assert!(cursors.any(|cursor| cursor.contains('.')));
}
