//! Lets probers and commands reach gRPC through the web port. A tunnel leads only to members.

use axum::extract::{Extension, Query, Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use probity_server::listen::Link;
use probity_server::{tunnel, web};
use serde::Deserialize;

use super::shared::Shared;

#[derive(Deserialize)]
pub(super) struct Wanted {
    /// The gRPC address of a member. By default the tunnel leads to the leader.
    member: Option<String>,
}

pub(super) async fn open(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    Query(wanted): Query<Wanted>,
    request: Request,
) -> Response {
    // Without TLS, the gRPC port takes each client on loopback for an admin.
    if shared.operator.config.tls.is_none() {
        let why = "a server without a login opens no tunnel".to_owned();
        return web::error(StatusCode::CONFLICT, "forbidden", why);
    }
    let ports = choose_ports(&shared, wanted).await;
    tunnel::accept(request, link, &shared.connections, &ports).await
}

/// The gRPC addresses to try, in their order.
async fn choose_ports(shared: &Shared, wanted: Wanted) -> Vec<String> {
    let operator = &shared.operator;
    // Behind NAT, a host may not reach the address that it advertises.
    let own = match operator.config.grpc.port() {
        0 => operator.own.address.clone(),
        _ => operator.config.grpc.to_string(),
    };
    match wanted.member {
        None => operator.forward.leader().await.into_iter().chain([own]).collect(),
        Some(address) if address == operator.own.address => vec![own],
        Some(address) => {
            let found = shared.node.query(move |state, _| {
                let known = state.members.iter().map(|member| member.address.clone());
                known.filter(|known| *known == address).collect()
            });
            found.await.unwrap_or_default()
        }
    }
}
