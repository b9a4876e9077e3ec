//! `GET /api/v2/swagger.json`: the OpenAPI document for API v2. It uses Alertmanager's names,
//! because clients are generated from it.

use http::StatusCode;

use crate::api::http::response::{self, Response};

const DOCUMENT: &str = include_str!("openapi.json");
/// The only part of the document that depends on the route prefix.
const BASE_PATH: &str = r#""basePath": "/api/v2/""#;

/// Returns the document with `prefix` added to its base path.
pub(crate) fn document(prefix: &str) -> Response {
    let base_path = format!(r#""basePath": "{}/api/v2/""#, prefix.trim_end_matches('/'));
    response::json(StatusCode::OK, DOCUMENT.replacen(BASE_PATH, &base_path, 1))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::api::http::route::{Route, route};

    #[test]
    fn every_operation_has_a_route_and_every_reference_resolves() {
        let document: Value = serde_json::from_str(DOCUMENT).unwrap();
        let mut operations = 0;
        for (path, methods) in document["paths"].as_object().unwrap() {
            for method in methods.as_object().unwrap().keys().filter(|key| *key != "parameters") {
                let method = method.to_ascii_uppercase().parse().unwrap();
                let path = format!("/api/v2{}", path.replace("{silenceID}", "some-id"));
                assert!(
                    route(&method, &path).is_ok_and(|route| route != Route::OpenApi),
                    "{method} {path}"
                );
                operations += 1;
            }
        }
        assert_eq!(operations, 9);
        for reference in DOCUMENT.split("#/definitions/").skip(1) {
            let name = reference.split('"').next().unwrap();
            assert!(document["definitions"][name].is_object(), "{name}");
        }
        assert!(DOCUMENT.contains(BASE_PATH));
    }
}
