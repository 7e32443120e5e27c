//! Builds the OpenAPI document. The paths come from the server's own tables of routes, and the
//! schemas from the types in `probity_api`.

use std::sync::LazyLock;

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use probity_api::{Changed, ErrorAnswer};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Value, json};

use super::changes::{self, Post};
use super::packed::Packed;
use super::shared::Shared;
use crate::api::{self, PREFIX, Route};

pub(super) const PATH: &str = "/api/v1/openapi.json";

const DESCRIPTION: &str = "Fields that end in `Seconds` are durations, and fields that end in \
    `Ppm` are ratios in parts per million. A field without a value is left out. A later release \
    can add fields, and words to an enum. A coordinator without `tls` needs no credential.";

pub(super) async fn serve(State(shared): State<Shared>, request: HeaderMap) -> impl IntoResponse {
    static DOCUMENT: LazyLock<Packed> = LazyLock::new(|| Packed::new(format!("{:#}", document())));
    static BELOW_A_PATH: LazyLock<Packed> = LazyLock::new(|| {
        let mut document = document();
        // Relative to the address of this document. Without it, clients start at the root.
        document["servers"] = json!([{"url": "../.."}]);
        Packed::new(format!("{document:#}"))
    });
    let document = if shared.sub_path.is_root() { &DOCUMENT } else { &BELOW_A_PATH };
    ([(header::CONTENT_TYPE, "application/json")], document.response(&request))
}

fn document() -> Value {
    let mut settings = SchemaSettings::draft2020_12();
    settings.definitions_path = "/components/schemas".into();
    let mut bodies = settings.clone().for_deserialize().into_generator();
    let settings = settings.for_serialize().with_transform(RecursiveTransform(tidy));
    let mut answers = settings.into_generator();
    let mut paths = json!({});
    for route in Route::all() {
        let names: String = route.names().iter().map(|name| format!("/{{{name}}}")).collect();
        paths[format!("{PREFIX}{}{names}", route.word())]["get"] = get(route, &mut answers);
    }
    for change in changes::all() {
        paths[change.path]["post"] = post(&change, &mut bodies, &mut answers);
    }
    let mut schemas = answers.take_definitions(true);
    schemas.extend(bodies.take_definitions(true));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Probity", "version": env!("CARGO_PKG_VERSION"), "description": DESCRIPTION,
        },
        "security": [{"certificate": []}, {"token": []}, {}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "certificate": {"type": "mutualTLS"},
                "token": {"type": "http", "scheme": "bearer"},
            },
        },
    })
}

fn get(route: Route, answers: &mut SchemaGenerator) -> Value {
    let in_path = route.names().iter().map(
        |name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}),
    );
    let in_query = api::parameters(route).into_iter().map(|parameter| {
        json!({
            "name": parameter.name, "in": "query", "description": parameter.meaning,
            "schema": {"type": parameter.r#type},
        })
    });
    let verb = if matches!(route, Route::List(_) | Route::Compliance) { "list" } else { "get" };
    json!({
        "operationId": format!("{verb}_{}", route.word()),
        "summary": route.summary(),
        "parameters": in_path.chain(in_query).collect::<Value>(),
        "responses": responses("200", route.answer(answers), answers),
    })
}

fn post(change: &Post, bodies: &mut SchemaGenerator, answers: &mut SchemaGenerator) -> Value {
    json!({
        "operationId": format!("post_{}", change.path.trim_start_matches(PREFIX)),
        "summary": change.summary,
        "requestBody": {"required": true, "content": content((change.body)(bodies))},
        "responses": responses("201", answers.subschema_for::<Changed>(), answers),
    })
}

fn responses(status: &str, answer: Schema, answers: &mut SchemaGenerator) -> Value {
    let error = answers.subschema_for::<ErrorAnswer>();
    json!({
        status: {"description": "Success.", "content": content(answer)},
        "default": {"description": "An error.", "content": content(error)},
    })
}

fn content(schema: Schema) -> Value {
    json!({"application/json": {"schema": schema}})
}

/// Removes what Rust's types allow, but no answer has. An optional field is left out rather than
/// `null`, and defaults only serve to read the answers of older coordinators.
fn tidy(schema: &mut Schema) {
    schema.remove("default");
    let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
    for (_, field) in fields.filter(|(name, _)| !required.iter().any(|other| other == *name)) {
        let Value::Object(field) = field else { continue };
        if let Some([r#type, null]) = field.get("type").and_then(Value::as_array).map(Vec::as_slice)
            && null == "null"
        {
            field.insert("type".to_owned(), r#type.clone());
        }
        if let Some([Value::Object(some), none]) =
            field.get("anyOf").and_then(Value::as_array).map(Vec::as_slice)
            && none["type"] == "null"
        {
            field.extend(some.clone());
            field.remove("anyOf");
        }
    }
}
