//! The HTTP API reference lists exactly the routes that the server has.

use std::collections::BTreeSet;

use regex::Regex;
use tocsin::api::http::route::route;

use super::assert_documented;
use super::markdown::{Page, code_spans, read};

const PAGE: &str = "docs/reference/api.md";

/// The names of the variants of `Route`.
fn routes_in_the_code() -> BTreeSet<String> {
    let source = read("src/api/http/route.rs");
    let (_, rest) = source.split_once(" enum Route {").expect("the enum");
    let (variants, _) = rest.split_once("\n}").expect("its end");
    let variant = Regex::new(r"(?m)^    ([A-Z]\w*)").expect("a regex");
    variant.captures_iter(variants).map(|found| found[1].to_owned()).collect()
}

/// Routes a documented endpoint such as `GET /api/v1/history/{id}`, and returns the variant's name.
fn resolve(endpoint: &str) -> String {
    let (method, path) = endpoint.split_once(' ').expect("a method and a path");
    match route(&method.parse().expect("a method"), &path.replace(['{', '}'], "")) {
        Ok(route) => format!("{route:?}").chars().take_while(|c| c.is_alphanumeric()).collect(),
        Err(_no_route) => endpoint.to_owned(),
    }
}

#[test]
fn the_api_reference_lists_every_route() {
    let rows = Page::read(PAGE).table("| Endpoint |");
    let documented = rows.iter().flat_map(|row| code_spans(&row[0])).map(resolve).collect();
    assert_documented(PAGE, &routes_in_the_code(), &documented);
}

#[test]
fn the_openapi_document_has_every_route_of_api_v1() {
    let rows = Page::read(PAGE).table("| Endpoint |");
    let endpoints = rows.iter().flat_map(|row| code_spans(&row[0]));
    let endpoints =
        endpoints.filter(|one| one.contains(" /api/v1/") && resolve(one) != "RemovedV1");

    let file = "src/api/v1/openapi.json";
    let document: serde_json::Value = serde_json::from_str(&read(file)).expect("JSON");
    let paths = document["paths"].as_object().expect("paths");
    let described = paths.iter().flat_map(|(path, operations)| {
        let methods = operations.as_object().expect("operations").keys();
        methods.map(move |method| format!("{} /api/v1{path}", method.to_uppercase()))
    });
    assert_documented(file, &endpoints.map(str::to_owned).collect(), &described.collect());
}
