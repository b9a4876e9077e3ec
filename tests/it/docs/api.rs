//! The OpenAPI documents describe exactly the server's API routes.

use std::collections::BTreeSet;

use regex::Regex;
use tocsin::api::http::route::route;

use super::assert_documented;
use super::markdown::read;

/// The routes outside both APIs, the removed API v1, and the document of API v2 itself.
const OUTSIDE: [&str; 8] =
    ["Root", "UiFile", "Healthy", "Ready", "Reload", "Metrics", "RemovedV1", "OpenApi"];

/// The names of the variants of `Route`.
pub(crate) fn routes_in_the_code() -> BTreeSet<String> {
    let source = read("src/api/http/route.rs");
    let (_, rest) = source.split_once(" enum Route {").expect("the enum");
    let (variants, _) = rest.split_once("\n}").expect("its end");
    let variant = Regex::new(r"(?m)^    ([A-Z]\w*)").expect("a regex");
    variant.captures_iter(variants).map(|found| found[1].to_owned()).collect()
}

/// Routes a documented endpoint such as `GET /api/v1/history/{id}`, and returns the variant's name.
pub(crate) fn resolve(endpoint: &str) -> String {
    let (method, path) = endpoint.split_once(' ').expect("a method and a path");
    match route(&method.parse().expect("a method"), &path.replace(['{', '}'], "")) {
        Ok(route) => format!("{route:?}").chars().take_while(|c| c.is_alphanumeric()).collect(),
        Err(_no_route) => endpoint.to_owned(),
    }
}

/// The endpoints in the document of one API version, such as `v1`.
fn endpoints(version: &str) -> Vec<String> {
    let document = read(format!("src/api/{version}/openapi.json"));
    let document: serde_json::Value = serde_json::from_str(&document).expect("JSON");

    let mut endpoints = Vec::new();
    for (path, operations) in document["paths"].as_object().expect("paths") {
        let keys = operations.as_object().expect("operations").keys();
        for method in keys.filter(|key| *key != "parameters") {
            endpoints.push(format!("{} /api/{version}{path}", method.to_uppercase()));
        }
    }
    endpoints
}

#[test]
fn the_openapi_documents_describe_every_route() {
    let endpoints = [endpoints("v1"), endpoints("v2")].concat();
    let mut described: BTreeSet<_> = endpoints.iter().map(|endpoint| resolve(endpoint)).collect();
    described.extend(OUTSIDE.map(String::from));
    assert_documented("src/api/*/openapi.json", &routes_in_the_code(), &described);
}
