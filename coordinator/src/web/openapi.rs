//! Builds the OpenAPI document. The paths come from the server's own tables of routes, and the
//! schemas from the types in `probity_api`.

use std::sync::LazyLock;

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use probity_api::{AcceptedChange, Changed, ErrorAnswer, RefusedChange};
use probity_coordinator_api::{self as api, PREFIX, Route};
use probity_proto::ResourceKind;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Value, json};

use super::change_route::Post;
use super::changes;
use super::packed::Packed;
use super::resources::options::{ApplyOptions, DeleteOneOptions, DeleteOptions};
use super::resources::{APPLY, DELETE, MEDIA_TYPES};
use super::shared::Shared;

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

/// The OpenAPI document of the HTTP API.
pub fn document() -> Value {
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
    add_resource_changes(&mut paths, &mut answers);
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
        "parameters": in_path(route.names()).chain(in_query).collect::<Value>(),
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

fn in_path(names: &[&str]) -> impl Iterator<Item = Value> {
    names.iter().map(
        |name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}),
    )
}

/// A parameter for each field of `T`.
fn in_query<T: JsonSchema>() -> Vec<Value> {
    let schema = schemars::schema_for!(T);
    let fields = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let parameter = |(name, field): (&String, &Value)| {
        let description = &field["description"];
        json!({"name": name, "in": "query", "description": description, "schema": field})
    };
    fields.map(parameter).collect()
}

/// Adds the operations that apply and delete resources.
fn add_resource_changes(paths: &mut Value, answers: &mut SchemaGenerator) {
    let mut responses = responses("200", answers.subschema_for::<AcceptedChange>(), answers);
    let refused = content(answers.subschema_for::<RefusedChange>());
    responses["400"] = json!({"description": "Nothing was changed.", "content": refused});
    let resources = json!({"schema": {"type": ["object", "array"], "items": {"type": "object"}}});
    let body = json!({
        "description": "A resource, a list of resources, or several YAML documents. \
            `probity explain --schema` prints the schema of a resource.",
        "required": true,
        "content": MEDIA_TYPES.into_iter().map(|name| (name, resources.clone())).collect::<Value>(),
    });
    for (path, summary, parameters) in [
        (APPLY, "Create or update resources, all or none", in_query::<ApplyOptions>()),
        (DELETE, "Delete the resources of the body, all or none", in_query::<DeleteOptions>()),
    ] {
        paths[path]["post"] = json!({
            "operationId": format!("post_{}", path.trim_start_matches(PREFIX)),
            "summary": summary,
            "parameters": parameters,
            "requestBody": body,
            "responses": responses,
        });
    }
    for kind in ResourceKind::ALL {
        let parameters = in_path(&["namespace", "name"]).chain(in_query::<DeleteOneOptions>());
        paths[format!("{PREFIX}{}/{{namespace}}/{{name}}", kind.plural())]["delete"] = json!({
            "operationId": format!("delete_{}", kind.plural()),
            "summary": format!("Delete one {kind}"),
            "parameters": parameters.collect::<Value>(),
            "responses": responses,
        });
    }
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
/// `null`, and a default only tells a reader what an absent field means.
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
