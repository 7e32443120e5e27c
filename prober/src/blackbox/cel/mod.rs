//! Checks JSON bodies with CEL, the Common Expression Language. It needs the feature `cel`.

#[cfg(feature = "cel")]
mod bounds;
#[cfg(feature = "cel")]
mod program;
mod refusal;

#[cfg(feature = "cel")]
pub(super) use program::Program;
pub(super) use refusal::Refusal;

/// A build without CEL has no programs.
#[cfg(not(feature = "cel"))]
#[derive(Debug)]
pub(super) enum Program {}

#[cfg(not(feature = "cel"))]
impl Program {
    pub(super) fn compile(_: &str) -> Result<Program, Refusal> {
        Err(Refusal::Unsupported("this build has no CEL: build it with --features cel".to_owned()))
    }

    pub(super) fn evaluate(
        &self,
        _: &serde_json::Value,
        _: std::time::Instant,
    ) -> Result<bool, String> {
        match *self {}
    }
}
