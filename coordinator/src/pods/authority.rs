//! Creates a cluster's certificate authority inside Kubernetes.
//!
//! A template of the Helm chart could create one too. But its key would be part of the stored
//! release, and tools that only render the chart would replace it at each sync.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_error::Error;
use probity_rpc::access::{Grant, Role};
use probity_rpc::client::describe;
use probity_rpc::pki::{self, Authority, Checked, LIFETIME_MAX, PkiError, Subject};
use serde_json::{Value, json};

use super::api_server::ApiServer;

/// Makes sure that this pod's namespace has a Secret `name` with `ca.crt` and `ca.key`, and a
/// ConfigMap `name` with only `ca.crt`. Never changes an existing object. `viewer` names a further
/// Secret, which gets the certificate of a viewer.
pub async fn ensure(name: &str, viewer: Option<&str>) -> Result<(), Error> {
    let server = ApiServer::of_this_pod()?;
    let published = server.get("configmaps", name).await?;
    let secret = match (server.get("secrets", name).await?, &published) {
        (Some(secret), _) => secret,
        (None, None) => {
            let (certificate, key) = Authority::root(LIFETIME_MAX).map_err(|e| describe(&e))?;
            let data =
                json!({"ca.crt": STANDARD.encode(certificate), "ca.key": STANDARD.encode(key)});
            server.create(&server.path_of("secrets"), &object("Secret", name, data)).await?
        }
        (None, Some(_)) => {
            return Err(format!(
                "the Secret {name} is lost: restore it, or delete the ConfigMap {name} to get a \
                 new authority"
            )
            .into());
        }
    };
    let read = |key: &str| {
        let bytes = secret["data"][key].as_str().and_then(|text| STANDARD.decode(text).ok());
        bytes.and_then(|bytes| String::from_utf8(bytes).ok()).ok_or_else(|| {
            format!("the Secret {name} lacks {key}: expected the file of `probity ca init`")
        })
    };
    let certificate = read("ca.crt")?;
    let root = Authority::load(&certificate, &read("ca.key")?)
        .map_err(|e| format!("cannot use the Secret {name}: {}", describe(&e)))?;
    if let Some(viewer) = viewer
        && server.get("secrets", viewer).await?.is_none()
    {
        let mut data = issue_viewer(&root, viewer).map_err(|e| describe(&e))?;
        data["ca.crt"] = json!(STANDARD.encode(&certificate));
        server.create(&server.path_of("secrets"), &object("Secret", viewer, data)).await?;
    }
    match published {
        Some(map) if map["data"]["ca.crt"] == certificate => Ok(()),
        Some(_) => Err(format!(
            "the Secret and the ConfigMap {name} differ in ca.crt: delete the ConfigMap"
        )
        .into()),
        None => {
            let map = object("ConfigMap", name, json!({"ca.crt": certificate}));
            server.create(&server.path_of("configmaps"), &map).await.map(drop)
        }
    }
}

/// Nothing renews this certificate, so it lasts as long as the root.
fn issue_viewer(root: &Authority, name: &str) -> Result<Value, PkiError> {
    let subject = Subject {
        name: name.to_owned(),
        grants: vec![Grant::everywhere(Role::Viewer)],
        hosts: Vec::new(),
        lifetime: LIFETIME_MAX,
        after_s: 0,
        valid_from_s: jiff::Timestamp::now().as_second(),
        invitation: None,
        revocation_id: 0,
    };
    let request = pki::request(name)?;
    let issued = root.issue(Checked::read(&request.csr_pem)?, &subject, &pki::new_serial())?;
    Ok(json!({
        "tls.crt": STANDARD.encode(issued.chain_pem),
        "tls.key": STANDARD.encode(request.key_pem),
    }))
}

fn object(kind: &str, name: &str, data: Value) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "data": data})
}
