//! The commands `gameday note` and `gameday continue`, by which a person takes part in a game day.

use std::process::ExitCode;

use probity_rpc::v1::NoteGameDayRequest;

use crate::Outcome;
use crate::client::api::{Api, request_id};
use crate::render::output::print_lines;

fn request(api: &Api, name: &str, text: String) -> NoteGameDayRequest {
    let (namespace, name) = (api.namespace.clone(), name.to_owned());
    NoteGameDayRequest { request_id: request_id(), namespace, name, text }
}

pub(crate) async fn note(api: &mut Api, name: &str, text: String) -> Outcome {
    let request = request(api, name, text);
    api.call(async |mut c| c.note_game_day(request.clone()).await).await?;
    print_lines(&[format!("note added to {name}")]);
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn open_gate(api: &mut Api, name: &str, answer: Option<String>) -> Outcome {
    let request = request(api, name, answer.unwrap_or_default());
    api.call(async |mut c| c.continue_game_day(request.clone()).await).await?;
    print_lines(&[format!("{name} continues")]);
    Ok(ExitCode::SUCCESS)
}
