//! The pages about probers, coordinators and zones.

pub(crate) mod invitation_form;
mod mesh;
pub(crate) mod own_health;
pub(crate) mod page;
pub(crate) mod zones;
