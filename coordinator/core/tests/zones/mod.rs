//! Each further place makes it better (rule R19): where checks run, and who is told what.

mod alerts;
mod game_days;
mod growth;
mod losses;
mod mesh;
mod packets;
mod paths;
mod periods;
mod placement;
mod places;
mod pods;
mod recent_runs;
mod service_names;
mod sharing;
mod spreading;
mod upgrade;
