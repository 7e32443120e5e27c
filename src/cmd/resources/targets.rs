//! The command `targets accept`. If discovery finds far fewer targets than before, the cluster
//! keeps the old targets. With this command, a person checks and accepts the smaller set.

use std::process::ExitCode;

use probity_api::{Discovery, Object, Probe};
use probity_rpc::v1::AcceptTargetsRequest;

use crate::client::api::{Api, request_id};
use crate::client::kind::Kind;
use crate::render::output::{print_lines, print_out};
use crate::{Fail, Outcome, exit};

pub(crate) async fn accept(api: &mut Api, probe: &str, yes: bool) -> Outcome {
    let path = format!("{}?checks=false", api.item_path(Kind::PROBE, probe));
    let Object { status, .. } = api.get::<Object<Probe>>(&path).await?;
    let Some(discovery @ Discovery { held: Some(held), .. }) = &status.discovery else {
        return Err(Fail::no(format!(
            "no set of targets is held for probe {probe:?} in namespace {:?}",
            api.namespace
        )));
    };
    print_lines(&super::describe::discovery(discovery, &api.namespace, probe));
    if !yes && !crate::cmd::chaos::gameday::confirm("accept these targets?")? {
        print_out!("nothing was changed");
        return Ok(ExitCode::from(exit::NO));
    }
    let request = AcceptTargetsRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        probe: probe.to_owned(),
        revision: held.revision,
    };
    api.call(async |mut c| c.accept_targets(request.clone()).await).await?;
    print_out!("accepted: {} targets", held.targets);
    Ok(ExitCode::SUCCESS)
}
