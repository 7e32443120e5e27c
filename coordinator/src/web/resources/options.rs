//! The parameters in the URL of an apply or a delete. An unknown one is refused, because a misspelt
//! `dryRun` would make a real change. The OpenAPI document takes its parameters from these types.

use axum::extract::Query;
use axum::http::Uri;
use probity_rpc::v1::ApplyRequest;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub(super) fn parse<T: DeserializeOwned>(uri: &Uri) -> Result<T, String> {
    Query::try_from_uri(uri).map(|Query(options)| options).map_err(|error| {
        let cause = std::error::Error::source(&error).unwrap_or(&error);
        format!("invalid parameter in the URL: {cause}")
    })
}

fn default_namespace() -> String {
    "default".to_owned()
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ApplyOptions {
    /// The namespace of the resources that do not name one, and of those to prune.
    #[serde(default = "default_namespace")]
    namespace: String,
    /// Check the resources and return the changes, without applying them.
    #[serde(default)]
    dry_run: bool,
    /// Also return the changed lines. Needs `dryRun`.
    #[serde(default)]
    diff: bool,
    /// Also compare who is notified before and after the change. Needs `dryRun`.
    #[serde(default)]
    review: bool,
    /// Delete the resources that match `selector` and are not in the body.
    #[serde(default)]
    prune: bool,
    /// The labels of the resources to prune: `a=1,b=2`.
    #[serde(default)]
    selector: String,
}

impl ApplyOptions {
    /// Returns a request that still lacks its id and its files.
    pub(super) fn into_request(self) -> Result<ApplyRequest, String> {
        let ApplyOptions { namespace: default_namespace, dry_run, diff, review, prune, selector } =
            self;
        if diff && !dry_run {
            return Err("diff=true needs dryRun=true".to_owned());
        }
        if review && !dry_run {
            return Err("review=true needs dryRun=true".to_owned());
        }
        if prune == selector.is_empty() {
            return Err("prune=true and selector=KEY=VALUE need each other".to_owned());
        }
        let label = |pair: &str| match pair.split_once('=') {
            Some((key, value)) if !key.is_empty() && !key.ends_with('!') => {
                Ok((key.to_owned(), value.to_owned()))
            }
            _ => Err(format!("selector: invalid label {pair:?}: expected key=value")),
        };
        let prune_selector = selector.split_terminator(',').map(label).collect::<Result<_, _>>()?;
        let empty = ApplyRequest::default();
        Ok(ApplyRequest {
            default_namespace,
            dry_run,
            diff,
            review,
            prune,
            prune_selector,
            ..empty
        })
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DeleteOptions {
    /// The namespace of the resources that do not name one.
    #[serde(default = "default_namespace")]
    pub(super) namespace: String,
    /// Also delete the history of an SLO's error budget now.
    #[serde(default)]
    pub(super) purge: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DeleteOneOptions {
    /// Also delete the history of an SLO's error budget now.
    #[serde(default)]
    pub(super) purge: bool,
}
